// Runs members of both group protocols against the coordinator, with lost and late messages, timeouts, changes of
// topics, and failovers that keep any prefix of the log. For a longer search with other cases, run:
//   GROUP_RUNS=20000 PROPERTY_SEED=7 npx vitest run node/test/full/kafka/consumer-group.property

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { kafkaErrors } from '../../../src/api/kafka-errors.ts'
import { limits } from '../../../src/limits/limits.ts'
import type { ConsumerHeartbeat } from '../../../src/partition/kafka/consumer-heartbeat.ts'
import { partitionKey } from '../../../src/partition/parts/consumer-change.ts'
import { kafkaGroups } from '../../../src/partition/parts/kafka-groups.ts'
import { bytesOf, GroupRig } from '../../kafka/group-rig.ts'
import { RigConsumer, settled, topicsOf } from '../../kafka/rig-consumer.ts'

const numRuns = Number(process.env['GROUP_RUNS'] ?? 200)

class World {
  readonly rig = new GroupRig()
  readonly consumers = [
    new RigConsumer(this.rig, 'a'),
    new RigConsumer(this.rig, 'b', { assignor: 'range' }),
    new RigConsumer(this.rig, 'c', { groupInstanceId: 'i', assignor: 'uniform' }),
    new RigConsumer(this.rig, 'd', { groupInstanceId: 'i' }),
  ]
  readonly classic = this.rig.member({ sessionTimeoutMs: limits.kafkaConsumerSessionMs })
  /** The requests that were sent so far. A copy of each may arrive at any time. */
  readonly sent: ConsumerHeartbeat[] = []
  metadataIndex = 1

  /** True if the coordinator has lost changes, so that its replies must not be delivered. */
  get hasCrashed(): boolean {
    return this.rig.changesLeft < 0
  }

  get isClassicReading(): boolean {
    const { synced, memberId } = this.classic
    return (
      synced !== undefined &&
      Buffer.compare(synced.assignment, bytesOf(memberId)) === 0 &&
      memberId !== ''
    )
  }

  /** The members that read partitions. One that the coordinator has removed does not count, because it cannot commit. */
  get readers(): RigConsumer[] {
    const group = this.rig.groups.consumersOf('g')
    return this.consumers.filter(({ memberId }) => group?.record(memberId) !== undefined)
  }

  beat(member: RigConsumer, { isLost = false, isBare = false } = {}): void {
    const request = member.request(isBare && member.generationId > 0 ? { owned: null } : {})
    this.sent.push(request)
    const reply = member.send(request)
    if (isLost || this.hasCrashed) return
    if (member.receive(reply) !== 'NONE') member.reset()
    // A member may begin to read at once, but takes its time to stop.
    member.owned = [...new Set([...member.owned, ...member.assigned])]
  }

  stepClassic(): void {
    const { classic } = this
    if (classic.waiting > 0) return
    if (classic.joined?.errorCode === 0) classic.sync()
    else if (classic.synced?.errorCode !== 0 || classic.heartbeat() !== 0) {
      if (classic.heartbeat() === kafkaErrors.UNKNOWN_MEMBER_ID) classic.memberId = ''
      classic.join()
    }
  }

  failOver(): void {
    this.rig.failOver()
    this.classic.waiting = 0
  }

  /** Runs one step, and checks that no partition has two owners afterwards. */
  run({ action, who, amount, changes }: Step): void {
    const { rig, classic } = this
    const { joined, synced } = classic
    rig.changesLeft = changes
    actions[action]!(this, this.consumers[who]!, amount)
    if (this.hasCrashed) {
      if (classic.joined !== joined) classic.joined = undefined
      if (classic.synced !== synced) classic.synced = undefined
      this.failOver()
    }
    rig.changesLeft = Infinity
    for (const member of this.consumers)
      if (member.generationId > 0 && !this.readers.includes(member)) member.reset()
    if (!rig.groups.describe('g')?.members.some(({ memberId }) => memberId === classic.memberId))
      classic.synced = undefined
    const owned = this.consumers.flatMap((member) => member.owned)
    if (new Set(owned).size < owned.length)
      throw new Error(`two members read one partition: ${owned}`)
    if (this.isClassicReading && owned.length > 0)
      throw new Error('both protocols read the partitions')
  }
}

const actions: Record<string, (world: World, member: RigConsumer, amount: number) => void> = {
  beat: (world, member, amount) => world.beat(member, { isBare: amount % 3 === 0 }),
  beatAll: (world) => {
    for (const member of world.consumers) if (!world.hasCrashed) world.beat(member)
  },
  loseReply: (world, member) => world.beat(member, { isLost: true }),
  repeat: ({ sent }, member, amount) =>
    sent.length > 0 && member.send(sent.at(-1 - (amount % sent.length))),
  obey: (_, member) => member.obey(),
  obeyAndBeat: (world, member) => {
    member.obey()
    world.beat(member)
  },
  leave: (_, member, amount) => {
    const request = member.request({ memberEpoch: -1 - (amount % 2) })
    member.reset()
    member.send(request)
  },
  resubscribe: (world, member, amount) => {
    world.metadataIndex += 1
    member.topics = topicsOf(
      [{ 7: 4 }, { 7: 6 }, { 8: 3 }, { 7: 4, 8: 3 }][amount % 4]!,
      world.metadataIndex,
    )
  },
  stepClassic: (world) => {
    world.stepClassic()
    if (!world.hasCrashed) world.rig.pass(500)
  },
  leaveClassic: ({ classic }) => {
    classic.synced = undefined
    classic.leave()
  },
  pass: ({ rig }, _, amount) => rig.pass(amount * 1000),
  failOver: (world) => world.failOver(),
}

const steps = fc.record({
  action: fc.constantFrom(
    'beat',
    'obeyAndBeat',
    'beatAll',
    'repeat',
    'stepClassic',
    ...Object.keys(actions),
  ),
  who: fc.nat(3),
  amount: fc.nat(30),
  changes: fc.oneof({ weight: 5, arbitrary: fc.constant(Infinity) }, fc.nat(4)),
})
type Step = typeof steps extends fc.Arbitrary<infer Value> ? Value : never

test('no partition ever has two owners, and each gets one when the faults end', {
  timeout: 30_000 + 50 * numRuns,
}, () => {
  const property = fc.property(
    fc.array(steps, { minLength: 30, maxLength: 80 }),
    fc.nat(3),
    (plan, stayers) => {
      const world = new World()
      const { rig } = world
      for (const step of plan) world.run(step)

      // Only the members of one protocol go on. They must get all partitions when the others have expired.
      const staying = world.consumers.slice(0, stayers)
      const keepsClassic = stayers === 0
      const run = (action: string, who = 0, amount = 10) =>
        world.run({ action, who, amount, changes: Infinity })
      for (let round = 0; round < 12; round += 1) {
        for (const who of staying.keys()) run('obeyAndBeat', who)
        if (keepsClassic) run('stepClassic')
        run('pass')
      }
      if (keepsClassic) expect(world.isClassicReading).toBe(true)
      else {
        settled(...staying)
        const counts = staying.flatMap(({ topics }) => [...topics.partitionCounts])
        const wanted = counts.flatMap(([id, count]) =>
          Array.from({ length: count }, (_, at) => partitionKey(id, at)),
        )
        expect(new Set(staying.flatMap(({ owned }) => owned))).toEqual(new Set(wanted))
        const epochs = staying.map(({ generationId }) => generationId)
        rig.failOver()
        settled(...staying)
        expect(staying.map(({ generationId }) => generationId)).toEqual(epochs)
      }

      rig.pass(200_000)
      rig.groups.sweep(() => false)
      expect([rig.groups.memoryBytes, rig.machine.part(kafkaGroups).byteLength]).toEqual([0, 0])
    },
  )
  fc.assert(property, { numRuns })
})
