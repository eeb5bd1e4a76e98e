// Checks that a schedule can be traced to its user, at the partition's leader and through another node.

import { remainingText } from '@quorate/cli/access/remaining-schedules'
import type { ClientOptions } from '@quorate/cli/common/connection'
import { chunksOf, encodeBundle, encodeWriteRequest } from '@quorate/protocol'
import type { ListedSchedule } from '@quorate/protocol/private'
import { cancellingDueMs, noProducer } from '@quorate/protocol/private'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import { topicConfig } from '../../src/metadata/topic-config.ts'
import { PartitionMachine } from '../../src/partition/machine/machine.ts'
import { schedules } from '../../src/partition/parts/schedules.ts'
import { restore, stateOf } from '../partition/states.ts'
import { type Login, oneRecord, partOf, RightsRig } from './rights-rig.ts'

let rig: RightsRig
let topicId: number
let leader: string
let other: string

beforeAll(() => {
  rig = new RightsRig(3).lock()
  topicId = rig.create('jobs')
  rig.create('hidden')
  leader = rig.leaderOf('jobs')
  other = leader === 'n1' ? 'n2' : 'n1'
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

const producerAt = (node: string) => rig.connect(rig.addUser(['produce jobs']), node)

function send({ client }: Login, headers: Record<string, string>, topic = 'jobs'): string {
  const { error, text } = client.wait(
    client.ask(`$Q.1.send.${topic}`, chunksOf(Buffer.from('private')), headers),
  )
  expect(error, text).toBeUndefined()
  return JSON.parse(text).id
}
const set = (by: Login, timer: string, every = '100d') =>
  send(by, { 'q-timer': timer, 'q-every': every })
const listed = (body: object = {}): ListedSchedule[] =>
  rig.as(['operator']).call('schedule-list', body).schedules

/** Returns the user's audited changes at all nodes. */
function changesBy({ name }: Login): string[] {
  return ['n1', 'n2', 'n3']
    .flatMap((node) => rig.audit('change', { name, node }))
    .map(({ door, verb, resource, outcome }) => `${door} ${verb} ${resource}: ${outcome}`)
}

describe.each(['the leader', 'another node'])('at %s', (where) => {
  const node = () => (where === 'the leader' ? leader : other)

  test('setting and changing a schedule is audited and names the user, and repeating it is not', () => {
    const [first, second, timer] = [producerAt(node()), producerAt(node()), rig.fresh('report')]
    const id = set(first, timer)
    set(second, timer)
    expect(listed({ setBy: first.name })).toMatchObject([{ id, timer, setBy: first.name }])
    const changed = set(second, timer, '200d')
    expect(listed({ setBy: first.name })).toEqual([])
    expect(listed({ setBy: second.name })).toMatchObject([{ id: changed, timer }])
    expect(changesBy(first)).toEqual([`nats send schedule ${id} "${timer}": set: done`])
    expect(changesBy(second)).toEqual([`nats send schedule ${changed} "${timer}": set: done`])
  })

  test('every way of ending a schedule is audited, and changes of timers are not', () => {
    const [setter, ender] = [producerAt(node()), producerAt(node())]
    const [a, b, c] = ['a', 'b', 'c'].map((timer) => set(setter, timer))
    ender.call('cancel.jobs', { timer: 'a', dryRun: true })
    ender.call('cancel.jobs', { timer: 'a' })
    ender.call('cancel.jobs', { id: b })
    ender.call('cancel.jobs', { id: b })
    send(ender, { 'q-timer': 'c', 'q-delay': '1h' })
    send(ender, { 'q-timer': 'c', 'q-delay': '2h' })
    ender.call('cancel.jobs', { timer: 'c' })
    expect(changesBy(ender)).toEqual([
      `nats cancel schedule ${a} "a": cancel: done`,
      `nats cancel schedule ${b} "b": cancel: done`,
      `nats send schedule ${c} "c": replace with a timer: done`,
    ])
    expect(listed({ setBy: setter.name })).toEqual([])
  })
})

test("the library's requests are audited, and a client cannot name another user", () => {
  const by = producerAt(leader)
  const records = [{ batch: oneRecord, timer: 'library', recurrence: { everyMs: 9e9 } }]
  const batch = encodeBundle({ ...noProducer, records })
  const write = encodeWriteRequest([{ topicId, partition: 0, batch, bundle: true }])
  by.client.wait(by.client.ask('$Q.1.write', write, { 'q-on-behalf-of': 'door=nats&user=ada' }))
  const { id } = listed({ setBy: by.name })[0]!
  const delay = { dueMs: rig.owner.call('clock').nowMs + 1000, timer: 'library' }
  const home = { topicId, partition: 0 }
  const hold = { kind: 'hold', home, ...partOf(rig.newId()), delay } as const
  expect(by.transact(topicId, hold, { kind: 'drop', id: hold.id })).toEqual(['open', 'aborted'])
  by.transact(topicId, { kind: 'cancel', number: Number(/h(\d+)-/.exec(id)![1]) })
  expect(changesBy(by)).toEqual([
    `nats send schedule ${id} "library": set: done`,
    `nats transact schedule ${id} "library": replace with a timer if the transaction commits: done`,
    `nats cancel schedule ${id} "library": cancel: done`,
  ])
})

test('only a monitor sees who set a schedule, and nobody sees values or hidden topics', () => {
  const by = producerAt(other)
  set(by, 'shown')
  send(rig.owner, { 'q-timer': 'x', 'q-every': '100d' }, 'hidden')
  const reader = rig.as(['consume jobs'])
  expect(reader.ask('schedule-list').text).toContain('shown')
  expect(reader.ask('schedule-list').text).not.toMatch(/hidden|private|setBy/)
  expect(reader.ask('delayed.jobs').text).not.toContain('setBy')
  expect(rig.owner.call('delayed.jobs', { timer: 'shown' }).records[0].schedule.setBy).toBe(by.name)
  expect(listed({ topic: 'hidden' })).toMatchObject([{ timer: 'x', setBy: '$owner' }])
})

test('the pages of the list contain each schedule once', () => {
  const all = listed()
  expect(all.length).toBeGreaterThan(2)
  const { pageBytesMax } = limits
  Object.assign(limits, { pageBytesMax: 1 })
  onTestFinished(() => void Object.assign(limits, { pageBytesMax }))
  const pages = [rig.owner.call('schedule-list')]
  while (pages.at(-1).next)
    pages.push(rig.owner.call('schedule-list', { after: pages.at(-1).next }))
  expect(pages.map(({ schedules }) => schedules)).toEqual(all.map((schedule) => [schedule]))
})

test('a schedule outlives its user, until an operator finds and cancels it', () => {
  const by = producerAt(other)
  const id = set(by, 'left', '1s')
  rig.owner.call('user-remove', { name: by.name })
  const before = rig.endOf('jobs')
  rig.cluster.pass(2100)
  expect(rig.endOf('jobs')).toBeGreaterThan(before)
  const left = listed({ setBy: by.name })
  expect(left).toMatchObject([{ id, everyMs: 1000, lastTickMs: expect.any(Number) }])
  expect(remainingText(by.name, left, {} as ClientOptions)).toMatch(
    new RegExp(
      `1 schedule that ${by.name} set keeps running:\n.*\njobs +left +every 1s .* ${id}\n`,
    ),
  )
  expect(rig.as(['operator'], other).call('cancel.jobs', { id })).toEqual({ cancelled: true })
  expect(listed({ setBy: by.name })).toEqual([])
})

test('pausing, firing and resuming through another node are audited', () => {
  const [by, timer] = [producerAt(other), rig.fresh('paused')]
  set(rig.owner, timer)
  const verbs = ['schedule-pause', 'fire', 'schedule-resume']
  for (const verb of verbs) expect(by.call(`${verb}.jobs`, { timer })).toEqual({ found: true })
  expect(changesBy(by)).toEqual(
    verbs.map((verb) => `nats ${verb} topic jobs, timer "${timer}": done`),
  )
})

test('a schedule from before feature level 7 gets the user who next sets it, who survives a restart', () => {
  rig = new RightsRig(1, { level: 6, levelMax: 6 }).lock()
  const jobsId = rig.create('jobs')
  rig.leaderOf('jobs')
  const { name } = producerAt('n1')
  const id = set(rig.connect(name, 'n1'), 'größe')
  const stored = () => rig.connect('$owner', 'n1').call('delayed.jobs').records[0].schedule
  const restart = (): void => {
    rig.cluster.stop('n1')
    rig.cluster.start('n1', { levelMax: 7 })
    rig.cluster.pass(6000)
  }
  expect(rig.audit('change', { name, node: 'n1' })).toHaveLength(1)
  expect(stored()).not.toHaveProperty('setBy')
  expect(rig.owner.code('schedule-pause.jobs', { id })).toBe('QUORATE_UNSUPPORTED')
  const far = { kind: 'check-delay', dueMs: rig.owner.call('clock').nowMs + 1e10 } as const
  const [home, delay] = [
    { topicId: jobsId, partition: 0 },
    { dueMs: cancellingDueMs, timer: 'a' },
  ]
  expect(
    rig.owner.transact(jobsId, far, { kind: 'hold', home, ...partOf(rig.newId()), delay }),
  ).toEqual(['QUORATE_DELAY_TOO_LONG', 'QUORATE_OVERLOADED'])
  restart()
  expect(set(rig.connect(name, 'n1'), 'größe')).toBe(id)
  restart()
  expect(stored().setBy).toBe(name)
})

test('a checkpoint keeps who set a schedule, until the schedule is cancelled', () => {
  const rule = topicConfig({})
  const machine = new PartitionMachine(rule)
  const setter = { number: 1, timer: 'größe', user: 'ada' }
  const times = { lastTickMs: 0, throughMs: 0, recurrence: { everyMs: 1000 } }
  const schedule = { number: 1, definition: '0'.repeat(32), ...times }
  machine.part(schedules).change({ kind: 'schedule', schedule })
  machine.part(schedules).change({ kind: 'set-by', ...setter })
  const restored = restore(PartitionMachine.reader(rule), stateOf(machine)).part(schedules)
  expect(restored.setterOf(1)).toEqual(setter)
  restored.change({ kind: 'cancel', number: 1 })
  expect(restored.byteLength).toBe(0)
})
