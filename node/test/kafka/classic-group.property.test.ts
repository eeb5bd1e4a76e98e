import fc from 'fast-check'
import { expect, test } from 'vitest'
import { kafkaErrors as errors } from '../../src/api/kafka-errors.ts'
import { limits } from '../../src/limits/limits.ts'
import { kafkaGroups } from '../../src/partition/parts/kafka-groups.ts'
import { bytesOf, GroupRig, protocolsOf, type RigMember } from './group-rig.ts'

const slots = [
  { version: 0, rebalanceTimeoutMs: -1 },
  { version: 7, protocols: protocolsOf('sticky', 'range') },
  { version: 5, groupInstanceId: 'a', protocols: protocolsOf('range', 'sticky') },
  { version: 9, groupInstanceId: 'b', sessionTimeoutMs: 50_000 },
]
const action = fc.record({
  kind: fc.constantFrom(
    'poll',
    'poll',
    'rounds',
    'rounds',
    'join',
    'sync',
    'leave',
    'restart',
    'pass',
    'fail-over',
    'restore',
  ),
  slot: fc.nat(slots.length - 1),
  forMs: fc.constantFrom(100, 500, 6000, 11_000, 31_000),
})

/** Simulates well-behaved consumers. After a consumer restarts, its old process keeps trying to commit. */
class World {
  readonly rig = new GroupRig()
  readonly everyone: RigMember[] = []
  readonly running = slots.map((_, slot) => this.start(slot))
  /** The highest generation whose assignment any member has received. */
  #assignedGeneration = 0
  /** The id with which each static member last received an assignment. */
  readonly #assignedIds = new Map<string | null, number>()
  /** The ids up to this number were issued before a restore. */
  #lostIds = 0
  #offset: number | undefined

  start(slot: number): RigMember {
    const member = this.rig.member(slots[slot])
    member.onAssigned = ({ assignment }) => {
      const { logged } = this.rig
      expect(logged?.generationId).toBe(member.generationId)
      expect(
        logged?.members.find(({ memberId }) => memberId === member.memberId)?.assignment,
      ).toEqual(assignment)
      expect(member.generationId).toBeGreaterThanOrEqual(this.#assignedGeneration)
      this.#assignedGeneration = member.generationId
      if (member.groupInstanceId !== null)
        this.#assignedIds.set(member.groupInstanceId, numberOf(member))
    }
    this.everyone.push(member)
    return member
  }

  poll(member: RigMember): void {
    if (member.waiting > 0) return
    if (member.joined?.errorCode === 0) {
      member.sync((memberId) => bytesOf(`${memberId}/${member.generationId}`))
      return
    }
    const code =
      member.synced?.errorCode === 0
        ? member.heartbeat()
        : (member.synced ?? member.joined)?.errorCode
    expect(code, 'the newest process of a static member is never fenced').not.toBe(
      errors.FENCED_INSTANCE_ID,
    )
    if (code === errors.UNKNOWN_MEMBER_ID) member.memberId = ''
    if (code !== 0) member.join()
  }

  rounds(count: number, stepMs: number): void {
    for (let round = 0; round < count; round += 1) {
      for (const member of this.running) this.poll(member)
      this.rig.pass(stepMs)
    }
  }

  replaceCoordinator(isRestore: boolean): void {
    const before = this.rig.groups.describe('g')
    if (isRestore) {
      this.rig.restore()
      this.#lostIds = this.rig.ids
    } else this.rig.failOver()
    if (!isRestore && before?.groupState === 'Stable')
      expect(this.rig.groups.describe('g')).toEqual(before)
    for (const member of this.everyone) member.waiting = 0
    expect(this.rig.groups.offsetsOf('g')[0]?.offset).toBe(this.#offset)
  }

  commitAll(): void {
    for (const member of this.everyone) {
      const offset = (this.#offset ?? 0) + 1
      if (member.generationId < 0 || member.commit(offset) !== 0) continue
      this.#offset = offset
      const idMin = Math.max(this.#lostIds + 1, this.#assignedIds.get(member.groupInstanceId) ?? 0)
      expect(member.generationId >= this.#assignedGeneration && numberOf(member) >= idMin).toBe(
        true,
      )
    }
  }
}

function numberOf({ memberId }: RigMember): number {
  return Number(memberId.slice(1))
}

test('a group logs what it assigns, fences old members, answers each request once, and becomes stable', () => {
  const property = fc.property(fc.array(action, { maxLength: 50, size: 'max' }), (actions) => {
    const world = new World()
    const { rig, running } = world
    for (const { kind, slot, forMs } of actions) {
      const member = running[slot]!
      // A client that abandons a join without an id counts as restarted.
      const mayRepeat = member.memberId !== '' || member.waiting === 0
      if (kind === 'poll') world.poll(member)
      else if (kind === 'rounds') world.rounds(slot + 2, 500)
      else if (kind === 'restart') running[slot] = world.start(slot)
      else if (kind === 'pass') rig.pass(forMs)
      else if (kind === 'fail-over' || kind === 'restore')
        world.replaceCoordinator(kind === 'restore')
      else if (kind === 'sync' ? member.memberId !== '' : mayRepeat) member[kind]()
      world.commitAll()
    }
    world.rounds(25, 2000)
    expect(running.map((member) => member.heartbeat())).toEqual([0, 0, 0, 0])
    expect(rig.logged?.members.map(({ memberId }) => memberId).sort()).toEqual(
      running.map(({ memberId }) => memberId).sort(),
    )
    rig.pass(50_000 + limits.kafkaEmptyGroupMs)
    expect(world.everyone.filter(({ waiting }) => waiting !== 0)).toEqual([])
    rig.groups.sweep(() => true)
    expect(rig.machine.part(kafkaGroups).byteLength).toBe(0)
  })
  fc.assert(property, { numRuns: Number(process.env['FUZZ_RUNS'] ?? 100) })
})
