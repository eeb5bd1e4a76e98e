// The judge of groups, told stories by hand: each promise has one that breaks it and must be found, and
// what is allowed must pass.
import { GroupLedger } from 'quorate/laboratory'
import { expect, test } from 'vitest'

type Lease = NonNullable<ReturnType<GroupLedger['sent']>>
type Change = NonNullable<Parameters<GroupLedger['committed']>[1]['changes']>[number]
type Failure = Extract<Change, { kind: 'progress' }>['failures'][number]

const groupId = 7
const nothing = { settled: [], deferred: [], failures: [], cuts: [], endedSessions: [] }

/** Records 0 and 1 of one key, 2 of another, and 3, which the filter leaves out. Two attempts. */
class Story {
  readonly ledger = new GroupLedger()
  readonly handlers = { running: new Set<Lease>(), terms: new Map<number, number>() }
  #term = 1
  #token = 0

  constructor() {
    this.ledger.rules.set(groupId, { name: 'g', orderBy: 'key', attempts: 2, filtered: true })
    const records = [...'aaba'].map((key, offset) => ({ key, marked: offset < 3 }))
    this.ledger.committed(0, { term: 1, records })
    this.reset()
  }

  commit(...changes: Change[]): void {
    this.ledger.committed(0, { term: this.#term, changes })
  }
  reset(offset = 0): void {
    this.commit({ kind: 'start', groupId, offset })
  }
  failOver(): void {
    this.#term += 1
    this.commit()
  }
  send(offset: number, more: Partial<Lease> = {}): Lease {
    this.#token += 1
    const name = { groupId, partition: 0, term: this.#term, token: this.#token, offset }
    return this.ledger.sent({ ...name, attempt: 1, isolated: false, ...more }, 0)!
  }
  behind({ offset, token }: Lease): Lease {
    return this.send(offset + 1, { token })
  }
  start(lease: Lease): Lease {
    this.ledger.started([lease], this.handlers)
    return lease
  }
  say(lease: Lease, kind: Parameters<GroupLedger['said']>[1]): Lease {
    this.ledger.said(lease, kind)
    return lease
  }
  handle(lease: Lease, kind: Parameters<GroupLedger['said']>[1] = 'ack'): Lease {
    this.ledger.finished(this.start(lease), this.handlers, kind === 'ack' ? 'returned' : 'threw')
    return this.say(lease, kind)
  }
  settle({ offset }: { readonly offset: number }): void {
    this.commit({ kind: 'progress', groupId, ...nothing, settled: [offset, offset + 1] })
  }
  charge({ offset, attempt: attempts }: Lease, more: Partial<Failure> = {}): void {
    const error = { text: '', byteLength: 0 }
    const failure = { offset, attempts, crashes: 0, dead: false, timeMs: 0, error, ...more }
    this.commit({ kind: 'progress', groupId, ...nothing, failures: [failure] })
  }
  /** Sent, handled and committed. */
  pass(offset: number): void {
    this.settle(this.handle(this.send(offset)))
  }
  fail(attempt: number, more: Partial<Failure> = {}): void {
    this.charge(this.handle(this.send(0, { attempt }), 'fail'), more)
  }
  crash(): void {
    this.charge(this.send(0, { ended: 'session-ended' }), { crashes: 1 })
  }
  describe(state: object): void {
    this.ledger.described(groupId, { partition: 0, lag: 4, deadLetters: 0, ...state })
  }
  overtake(lost: number): void {
    this.commit({ kind: 'overtake', groupId, offset: 2, lost })
  }
}

type Told = (story: Story) => unknown

/** What is found, and steps of which only the last one is wrong. */
const wrong: readonly (readonly [string, ...Told[]])[] = [
  ['before 0 of its key', (it) => it.settle(it.handle(it.behind(it.handle(it.send(0)))))],
  ['a second time', (it) => it.pass(0), (it) => it.settle({ offset: 0 })],
  ['without an ack', (it) => it.settle(it.send(0))],
  [
    'without an ack',
    (it) => it.handle(it.send(0)),
    (it) => it.reset(),
    (it) => it.settle({ offset: 0 }),
  ],
  ['before its handler has returned', (it) => it.settle(it.say(it.send(0), 'ack'))],
  ['fails outside', (it) => it.settle({ offset: 4 })],
  ['is sent although it is outside', (it) => it.reset(1), (it) => it.send(0)],
  ['in whose log it is settled', (it) => it.pass(0), (it) => it.failOver(), (it) => it.send(0)],
  ['again after its ack', (it) => it.handle(it.send(0)), (it) => it.send(0)],
  ['while somebody has it', (it) => it.send(0), (it) => it.send(0)],
  ['not in the same run', (it) => it.handle(it.send(0)), (it) => it.send(1)],
  ['does not match the filter', (it) => it.send(3)],
  ['as attempt 1 after 1', (it) => it.fail(1), (it) => it.failOver(), (it) => it.send(0)],
  ['shares a run', (it) => it.fail(1), (it) => it.behind(it.send(0, { attempt: 2 }))],
  ['is not isolated', (it) => it.crash(), (it) => it.send(0, { attempt: 2 })],
  ['before its retry delay', (it) => it.fail(1, { timeMs: 9 }), (it) => it.send(0, { attempt: 2 })],
  ['more attempts than the retry policy', (it) => it.fail(1, { attempts: 3 })],
  ['attempt 2 after 0', (it) => it.fail(1, { attempts: 2 })],
  ['has not failed', (it) => it.charge(it.send(0))],
  ['has not failed', (it) => it.charge(it.send(0, { ended: 'goodbye' }), { crashes: 1 })],
  ['with attempts left', (it) => it.fail(1, { dead: true })],
  ['after its last attempt', (it) => it.fail(1), (it) => it.fail(2)],
  ['before its commit', (it) => it.ledger.confirmed(it.handle(it.send(0)), 'ack')],
  ['twice under one lease', (it) => it.start(it.handle(it.send(0)))],
  ['before the handler of 0', (it) => it.start(it.behind(it.handle(it.send(0), 'fail')))],
  ['beside 0', (it) => it.start(it.send(0)), (it) => it.failOver(), (it) => it.start(it.send(0))],
  ['one of them is isolated', (it) => it.start(it.send(0, { isolated: true })), (it) => it.pass(2)],
  ['a new session', (it) => it.start(it.send(0, { disowned: true }))],
  ['is not aborted', (it) => it.ledger.disowned(it.start(it.send(0)))],
  [
    'later term',
    (it) => {
      const delayed = it.send(0)
      it.failOver()
      it.pass(0)
      it.start(delayed)
    },
  ],
  [
    'successor already delivers',
    (it) => it.failOver(),
    (it) => it.send(0),
    (it) => it.send(2, { term: 1 }),
  ],
  ['starts more often', (it) => it.handle(it.send(0), 'give-back'), (it) => it.pass(0)],
  ['in no state or in two', (it) => it.describe({ lag: 3 })],
  ['in no state or in two', (it) => it.describe({ leased: 1 })],
  ['in no state or in two', (it) => it.describe({ waiting: 1 })],
  ['in no state or in two', (it) => it.describe({ deadLetters: 1 })],
  ['in no state or in two', (it) => it.send(0), (it) => it.describe({ leased: 1, blocked: 4 })],
  ['in silence', (it) => it.ledger.committed(0, { term: 1, logStart: 1 })],
  ['that the topic keeps', (it) => it.overtake(2)],
  [
    'counts 1 as lost',
    (it) => Object.assign(it.ledger, { mayExpire: true }),
    (it) => it.overtake(1),
  ],
  ['nobody removed', (it) => it.commit({ kind: 'drop', groupId })],
]

test.for(wrong)('it is found: %s (%#)', ([text, ...steps]) => {
  const story = new Story()
  for (const step of steps) {
    expect(story.ledger.violations).toEqual([])
    step(story)
  }
  expect(story.ledger.violations).toEqual([expect.stringContaining(text)])
})

test('a fail-over and a goodbye allow one more start each, and a reset begins a new life', () => {
  const story = new Story()
  story.handle(story.send(0))
  story.failOver()
  story.handle(story.send(0)).ended = 'goodbye'
  story.pass(0)
  story.reset()
  story.pass(0)
  expect(story.ledger.violations).toEqual([])
})

test.for([
  ['may start again if the first has failed', 'partition', 'fail', []],
  ['may not start again without a failure', 'partition', 'give-back', ['0@0', '0@1']],
  ['may not start again in a group that is ordered by key', 'key', 'fail', ['0@1']],
] as const)('the second record of an aborted batch %s', ([, orderBy, settlement, reported]) => {
  const story = new Story()
  const { ledger, handlers } = story
  ledger.rules.set(groupId, { name: 'g', orderBy, attempts: 2, filtered: true })
  const first = story.send(0)
  const batch = [first, story.behind(first)]
  ledger.started(batch, handlers)
  for (const lease of batch) ledger.finished(lease, handlers, 'aborted')
  story.say(first, settlement)
  if (settlement === 'fail') story.charge(first)
  story.settle(story.handle(story.send(0, { attempt: settlement === 'fail' ? 2 : 1 })))
  story.handle(story.send(1), 'give-back')
  expect(ledger.violations.splice(0)).toEqual(
    reported.map((record) => expect.stringContaining(`${record} starts more often`)),
  )
  // A third start is never allowed.
  story.pass(1)
  expect(ledger.violations).toEqual([expect.stringContaining('0@1 starts more often')])
})

test('a record is missed until it is settled or has failed, and then its key goes on', () => {
  const story = new Story()
  story.fail(1)
  expect(story.ledger.unsettled()).toEqual(['g 0@0 is never settled'])
  story.fail(2, { dead: true })
  story.settle({ offset: 3 })
  story.pass(2)
  story.describe({ lag: 1, deadLetters: 1 })
  expect(story.ledger.unsettled()).toEqual(['g 0@1 is never settled'])
  story.pass(1)
  expect([...story.ledger.unsettled(), ...story.ledger.violations]).toEqual([])
})
