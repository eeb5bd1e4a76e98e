import {
  type BundledRecord,
  chunksOf,
  decodeBatch,
  encodeBatch,
  expiryOf,
  splitBatches,
} from '@quorate/protocol'
import {
  noProducer,
  overdueTicksDetail,
  type Recurrence,
  timerHash,
} from '@quorate/protocol/private'
import { describe, expect, test, vi } from 'vitest'
import { delays } from '../../src/partition/parts/delays.ts'
import { schedules } from '../../src/partition/parts/schedules.ts'
import { batchWith, HeldRig, half } from './held-rig.ts'

const second = { everyMs: 1000 }

function schedule(
  text: string,
  recurrence: Recurrence = second,
  timer = 'job',
  names = 'ab',
): BundledRecord {
  const headers = [...names].map((key) => ({ key, value: Buffer.from(key) }))
  const record = {
    key: Buffer.from(timer),
    value: Buffer.from(text),
    headers,
    timestampMs: names.charCodeAt(0),
  }
  return { batch: chunksOf(encodeBatch([record], noProducer)), timer, recurrence }
}

/** A leader whose cluster time starts at 100 s, and which a test can shift. */
class ScheduleRig extends HeldRig {
  shiftMs = 0

  constructor(...given: ConstructorParameters<typeof HeldRig>) {
    super(...given)
    this.lead()
    this.shiftMs = 100_000 - this.host.wallMs()
    const clusterTimeMs = () => this.host.wallMs() + this.shiftMs
    Object.assign(this.led.leadership, { clusterTimeMs, earliestTimeMs: clusterTimeMs })
  }

  records() {
    const all = []
    while (all.length < this.describe().endOffset)
      all.push(
        ...splitBatches(this.fetch(all.length)[0]!.batches).flatMap(({ bytes }) =>
          decodeBatch(bytes),
        ),
      )
    return all
  }

  /** Returns each record as its value and its timestamp in seconds. */
  ticks() {
    return this.records().map(
      ({ value, timestampMs }) => `${Buffer.from(value!)}@${timestampMs / 1000}`,
    )
  }
}

test('a tick has the scheduled time, the name as its key, the headers and an expiry', () => {
  const rig = new ScheduleRig()
  const [receipt] = rig.bundle([schedule('a', { everyMs: 2000, ttlMs: 500 })])
  expect(receipt).toMatchObject({ error: undefined, duplicate: false, number: 1, dueMs: 102_000 })
  rig.run(1999)
  expect(rig.ticks()).toEqual([])
  rig.run(2001)
  expect(rig.ticks()).toEqual(['a@102', 'a@104'])
  const { key, headers } = rig.records()[1]!
  expect(Buffer.from(key!).toString()).toBe('job')
  expect(headers.map(({ key }) => key)).toEqual(['a', 'b', 'q-expires-at'])
  expect(expiryOf(headers)).toBe(104_500)
})

test('an identical definition changes nothing, and any difference replaces the schedule', () => {
  const rig = new ScheduleRig()
  rig.bundle([schedule('a')])
  rig.run(1500)
  expect(rig.bundle([schedule('a', second, 'job', 'ba')])).toMatchObject([
    { duplicate: true, number: 1, dueMs: 102_000 },
  ])
  const changed = [
    schedule('a', second, 'job', 'a'),
    schedule('a', { ...second, ttlMs: 9000 }, 'job', 'a'),
    schedule('a', { cron: '* * * * *', timeZone: 'UTC' }),
    schedule('a', { cron: '* * * * *', timeZone: 'Asia/Tokyo' }),
    schedule('a'),
    schedule('b'),
  ]
  expect(rig.bundle(changed).map(({ duplicate, number }) => duplicate || number)).toEqual([
    2, 3, 4, 5, 6, 7,
  ])
  rig.run(1500)
  expect(rig.ticks()).toEqual(['a@101', 'b@102', 'b@103'])
})

test.each(['a', 'b'])(
  'schedule %s survives the commit of a timer that was held before it was set',
  (text) => {
    const rig = new HeldRig().lead()
    const id = rig.id()
    const delay = { dueMs: rig.host.wallMs() + 60_000, timer: 'job' }
    rig.bundle([schedule('a')])
    expect(rig.transact({ ...half(id, ''), batch: batchWith('t', 'job'), delay })).toEqual(['open'])
    expect(rig.bundle([schedule(text)])).toMatchObject([{ duplicate: text === 'a' }])
    expect(rig.transact({ kind: 'release', id })).toEqual(['committed'])
    rig.run(1500)
    expect([rig.read()[0], rig.failures]).toEqual([text, []])
  },
)

test('a changed definition waits for the overdue ticks of the old one', () => {
  const rig = new ScheduleRig()
  rig.bundle([schedule('a')])
  rig.shiftMs += 3000
  expect(rig.writeBundle([schedule('b')])).toMatchObject({
    error: 'QUORATE_OVERLOADED',
    detail: overdueTicksDetail,
  })
  rig.run(1000)
  rig.bundle([schedule('b')], 1)
  rig.run(1000)
  expect(rig.ticks()).toEqual(['a@101', 'a@102', 'a@103', 'a@104', 'b@105'])
})

test('a cancel or a plain timer ends a schedule, even in the middle of catching up', () => {
  const rig = new ScheduleRig()
  rig.bundle([schedule('a'), schedule('b', { everyMs: 3_600_000 }, 'other')])
  rig.shiftMs += 900_000
  rig.pass(1000)
  expect(rig.transact({ kind: 'cancel', number: 1 })).toEqual(['aborted'])
  rig.bundle([{ batch: batchWith('once'), timer: 'other', delay: { afterMs: 5 } }])
  rig.shiftMs += 3_600_000
  rig.run(3000)
  expect(rig.ticks().slice(510)).toEqual(['a@611', 'a@612', 'once@0.001'])
  expect(rig.led.leadership.machine.part(schedules).size).toBe(0)
})

test('a clock that is set back repeats no tick, even if the definition changes', () => {
  const rig = new ScheduleRig()
  rig.bundle([schedule('a')])
  rig.run(2000)
  rig.shiftMs -= 5000
  expect(rig.bundle([schedule('b')])).toMatchObject([{ dueMs: 103_000 }])
  rig.run(6000)
  expect(rig.ticks()).toEqual(['a@101', 'a@102', 'b@103'])
})

describe('missed ticks', () => {
  test('of a day are written oldest first, except for those that are too many or have expired', () => {
    const rig = new ScheduleRig()
    rig.bundle([
      schedule('a'),
      schedule('b', { everyMs: 3_600_000, ttlMs: 7_200_000 }, 'b'),
      schedule('c', { everyMs: 3_600_000, ttlMs: 1000 }, 'c'),
    ])
    rig.shiftMs += 86_400_000
    rig.run(1000)
    const latest = Array.from({ length: 1000 }, (_, at) => `a@${85_502 + at}`)
    expect(rig.ticks()).toEqual([...latest, 'b@82800', 'b@86400'])
    expect(rig.events.filter((name) => name === 'schedule.ticks-skipped')).toHaveLength(3)
    expect(rig.led.leadership.machine.part(delays).get(3)!.dueMs).toBe(90_000_000)
  })

  test('of a cron schedule are found over several turns of the leader', () => {
    const rig = new ScheduleRig()
    rig.bundle([schedule('a', { cron: '* * * * *', timeZone: 'UTC', ttlMs: 120_000 })])
    rig.shiftMs += 365 * 86_400_000
    rig.run(5000)
    expect(rig.ticks()).toEqual(['a@31536000', 'a@31536060'])
  })

  test.each(['disk', 'intake'])('are written once the %s takes records again', (obstacle) => {
    const rig = new ScheduleRig()
    const { leadership } = rig.led
    rig.bundle([schedule('a')])
    const refusal =
      obstacle === 'disk'
        ? vi.spyOn(leadership.storage, 'writable').mockReturnValue('QUORATE_DISK_FULL')
        : vi.spyOn(leadership, 'wouldRefuse').mockReturnValue('the backlog is full')
    rig.run(2500)
    expect(rig.ticks()).toEqual([])
    refusal.mockRestore()
    rig.run(600)
    expect(rig.ticks()).toEqual(['a@101', 'a@102', 'a@103'])
  })
})

test('a tick is late but not lost if its template cannot be read at first', () => {
  const rig = new ScheduleRig()
  rig.bundle([schedule('a')])
  const read = vi.spyOn(rig.led.leadership.host.log, 'read')
  read.mockImplementation((_from, _limit, done) => done(undefined, undefined as never, []))
  rig.run(2000)
  expect(rig.describe().endOffset).toBe(0)
  expect(read.mock.calls.length).toBeLessThan(10)
  read.mockRestore()
  rig.run(500)
  expect(rig.ticks()).toEqual(['a@101', 'a@102'])
})

test("a leader that does not know a schedule's zone says so once, and serves the others", () => {
  const rig = new ScheduleRig()
  rig.bundle([
    schedule('a', { cron: '* * * * *', timeZone: 'Asia/Seoul' }),
    schedule('b', { everyMs: 11_000 }, 'b'),
  ])
  const format = vi.spyOn(Intl.DateTimeFormat.prototype, 'formatToParts')
  format.mockImplementation(() => {
    throw new RangeError('unknown zone')
  })
  rig.run(25_000)
  format.mockRestore()
  expect(rig.ticks()).toEqual(['b@110', 'b@121'])
  expect(rig.events.filter((name) => name === 'schedule.stalled')).toHaveLength(1)
  expect(rig.led.leadership.machine.part(delays).get(1)!.dueMs).toBe(120_000)
})

test('a schedule whose zone the leader does not know can be changed, which skips its overdue ticks', () => {
  const rig = new ScheduleRig()
  const unknown = { cron: '* * * * *', timeZone: 'Asia/Manila' }
  rig.bundle([schedule('a', unknown)])
  const skips = () => rig.events.filter((name) => name === 'schedule.ticks-skipped').length
  const format = vi.spyOn(Intl.DateTimeFormat.prototype, 'formatToParts')
  format.mockImplementation(() => {
    throw new RangeError('unknown zone')
  })
  rig.run(25_000)
  expect(rig.writeBundle([schedule('b', unknown), schedule('a', unknown)])).toMatchObject({
    bundle: { receipts: [{ error: 'QUORATE_INVALID_ARGUMENT' }, { duplicate: true }] },
  })
  expect(skips()).toBe(0)
  expect(rig.bundle([schedule('b', { ...unknown, timeZone: 'UTC' })])).toMatchObject([
    { error: undefined, dueMs: 180_000 },
  ])
  rig.run(60_000)
  format.mockRestore()
  expect([rig.ticks(), skips(), rig.failures]).toEqual([['b@180'], 1, []])
})

test('each tick is written once while replaced timers make the leader rebuild its heap', () => {
  const rig = new ScheduleRig()
  rig.bundle([schedule('a')])
  const timer = { batch: batchWith('x'), timer: 'x', delay: { afterMs: 3_600_000 } }
  for (let round = 0; round < 10; round += 1) {
    rig.pass(1000)
    rig.bundle(new Array(250).fill(timer))
  }
  expect(rig.ticks()).toEqual(Array.from({ length: 10 }, (_, at) => `a@${101 + at}`))
  const listed: number[] = []
  rig.led.visitDelayed((number) => listed.push(number) > 0)
  expect(listed.filter((number) => number === 1)).toEqual([1])
})

test('a refused definition leaves the old one and the rest of its bundle in place', () => {
  const rig = new ScheduleRig()
  const record = { key: null, value: Buffer.alloc(600), timestampMs: 1 }
  const compressed = chunksOf(encodeBatch([record], { ...noProducer, compression: 'gzip' }))
  const receipts = rig.bundle([
    schedule('a'),
    schedule('x', { cron: '0 0 * * *', timeZone: 'Europe/Berln' }),
    schedule('x', { cron: '0 0 L * *', timeZone: 'UTC' }),
    schedule('x', { everyMs: 1 }),
    { ...schedule('x'), batch: compressed },
    schedule('b', second, 'other'),
  ])
  const invalid = 'QUORATE_INVALID_ARGUMENT'
  expect(receipts.map(({ error }) => error)).toEqual([
    undefined,
    invalid,
    invalid,
    invalid,
    'QUORATE_CORRUPT_BATCH',
    undefined,
  ])
  rig.run(1000)
  expect(rig.ticks()).toEqual(['a@101', 'b@101'])
})

test('a partition holds 10,000 schedules whatever its retention, and each can still be changed', () => {
  const rig = new ScheduleRig([1], { retentionMs: 60_000 })
  const yearly = { cron: '0 0 1 1 *', timeZone: 'UTC' }
  const { batch } = schedule('a')
  for (let from = 0; from < 10_000; from += 250)
    rig.bundle(
      Array.from({ length: 250 }, (_, at) => ({
        batch,
        recurrence: yearly,
        timer: `s${from + at}`,
      })),
    )
  const receipts = rig.bundle([schedule('a', yearly, 'more'), schedule('b', yearly, 's9999')])
  expect(receipts).toMatchObject([
    { error: 'QUORATE_HELD_FULL' },
    { error: undefined, number: 10_001 },
  ])
})

// Guarantee 46.
describe('after a clock that was ahead has been corrected', () => {
  const timer = (name: string, afterMs: number): BundledRecord => ({
    batch: batchWith(name, name),
    timer: name,
    delay: { afterMs },
  })

  /** Sets two timers, and leaves them queued for their release by a clock that is 7 s ahead for a moment. */
  function withQueuedTimers(meanwhile = (_rig: ScheduleRig) => {}) {
    const rig = new ScheduleRig()
    rig.bundle([timer('soon', 500), timer('late', 5000)])
    const { log } = rig.led.leadership.host
    const reads: Parameters<typeof log.read>[] = []
    vi.spyOn(log, 'read').mockImplementationOnce((...given) => void reads.push(given))
    rig.shiftMs += 7000
    rig.run(1000)
    meanwhile(rig)
    rig.shiftMs -= 7000
    log.read(...reads[0]!)
    rig.settle()
    return rig
  }

  test('a record that was read for its release waits until it is due', () => {
    const rig = withQueuedTimers()
    rig.run(3999)
    expect(rig.read()).toEqual(['soon'])
    rig.run(1)
    expect([rig.read(), rig.failures]).toEqual([['soon', 'late'], []])
  })

  test('such a record is listed once and can be fired, even if the heap was rebuilt meanwhile', () => {
    const rig = withQueuedTimers((rig) => {
      for (let round = 0; round < 10; round += 1)
        rig.bundle(new Array(250).fill(timer('other', 3_600_000)))
    })
    const listed: number[] = []
    rig.led.visitDelayed((number) => listed.push(number) > 0)
    expect(listed.filter((number) => number === 2)).toEqual([2])
    rig.transact({ kind: 'reschedule', action: 'fire', target: timerHash('late') })
    expect(rig.read()).toEqual(['soon', 'late'])
  })

  test('a schedule writes no more of the ticks that seemed overdue', () => {
    const rig = new ScheduleRig()
    rig.bundle([schedule('a')])
    const { shiftMs } = rig
    const { leadership } = rig.led
    rig.shiftMs += 900_000
    // The leader asks this before each round of ticks, so the clock is corrected after the first round.
    const asked = vi.spyOn(leadership, 'wouldRefuse').mockImplementation(() => {
      if (leadership.machine.nextOffset > 0) rig.shiftMs = shiftMs
      return undefined
    })
    rig.run(3000)
    expect([rig.ticks().length, rig.failures]).toEqual([512, []])
    asked.mockRestore()
    rig.run(511_000)
    expect(rig.ticks().slice(511)).toEqual(['a@612', 'a@613', 'a@614'])
  })
})

// Guarantee 92.
describe('pausing and firing', () => {
  const asked = (action: string) =>
    ({ kind: 'reschedule', action: action as 'fire', target: timerHash('job') }) as const

  // A number lets that many milliseconds pass, and `+` joins operations that share a log entry.
  test.each([
    ['1500 pause 3000', 'a@101'],
    ['1500 pause pause 3000 resume resume 1000', 'a@101 a@105'],
    ['500 pause resume pause+resume 1000', 'a@101'],
    ['500 fire 1000', 'a@100.5 a@101'],
    ['1000 fire 1000', 'a@101 a@101.001 a@102'],
    ['500 fire+fire 100 fire', 'a@100.5 a@100.6'],
    ['pause 1500 fire 3000 resume 600', 'a@101.5 a@105'],
    ['pause 1500 fire+resume 600', 'a@101.5 a@102'],
    ['pause a b 2500 resume 600', 'b@103'],
    ['pause cancel a 1500', 'a@101'],
  ])('"%s" writes %s', (script, ticks) => {
    const rig = new ScheduleRig()
    rig.bundle([schedule('a')])
    for (const step of script.split(' ')) {
      if (/^\d/.test(step)) rig.run(Number(step))
      else if (step.length === 1) rig.bundle([schedule(step)])
      else if (step === 'cancel') rig.transact({ kind: 'cancel', number: 1 })
      else rig.transact(...step.split('+').map(asked))
    }
    expect([rig.ticks().join(' '), rig.failures]).toEqual([ticks, []])
  })

  test('a pause stops a schedule that is in the middle of its overdue ticks', () => {
    const rig = new ScheduleRig()
    rig.bundle([schedule('a')])
    rig.shiftMs += 900_000
    const { leadership } = rig.led
    // The leader asks this before each round of ticks, so the pause arrives after the first round.
    vi.spyOn(leadership, 'wouldRefuse').mockImplementationOnce(
      () => void rig.led.transact([asked('pause')], () => {}),
    )
    rig.run(3000)
    expect([rig.ticks().length, rig.failures]).toEqual([512, []])
    rig.transact(asked('resume'))
    rig.run(1000)
    expect(rig.ticks().slice(511)).toEqual(['a@612', 'a@1004'])
  })

  test('a timer is delivered once when it is fired, and cannot be paused', () => {
    const rig = new ScheduleRig()
    rig.bundle([{ batch: batchWith('t', 'job'), timer: 'job', delay: { afterMs: 2000 } }])
    expect(rig.transact(asked('pause'), asked('fire'))).toEqual(['unknown', 'committed'])
    expect([rig.read(), rig.transact(asked('fire'))]).toEqual([['t'], ['unknown']])
    rig.run(3000)
    expect(rig.read()).toEqual(['t'])
  })

  test('a schedule that is ahead of the clock cannot be fired, and repeats no tick when it is resumed', () => {
    const rig = new ScheduleRig()
    rig.bundle([schedule('a')])
    rig.run(1500)
    rig.shiftMs -= 10_000
    expect(rig.transact(...['fire', 'pause', 'resume'].map(asked))).toMatchObject([
      { detail: expect.stringContaining('ahead') },
      'committed',
      'committed',
    ])
    rig.run(11_000)
    expect(rig.ticks()).toEqual(['a@101', 'a@102'])
  })

  test('firing is refused while the tick could not be written', () => {
    const rig = new ScheduleRig()
    rig.bundle([schedule('a')])
    vi.spyOn(rig.led.leadership, 'wouldRefuse').mockReturnValue('backlog')
    rig.run(1500)
    expect(rig.transact(asked('fire'), asked('pause'))).toEqual([
      { error: 'QUORATE_OVERLOADED', detail: 'backlog' },
      'committed',
    ])
  })

  test('resuming again repairs a schedule that was resumed under a wrong clock', () => {
    const rig = new ScheduleRig()
    rig.bundle([schedule('a')])
    rig.transact(asked('pause'))
    for (const byMs of [1e9, -1e9]) {
      rig.shiftMs += byMs
      rig.transact(asked('resume'))
    }
    rig.run(1500)
    expect(rig.ticks()).toEqual(['a@101'])
  })

  test('only 64 changes may be uncommitted', () => {
    const rig = new ScheduleRig()
    rig.bundle([schedule('a')])
    const many = Array.from({ length: 65 }, (_, at) => asked(at % 2 ? 'resume' : 'pause'))
    expect(rig.transact(...many).slice(63)).toMatchObject([
      'committed',
      { error: 'QUORATE_OVERLOADED' },
    ])
    expect(rig.transact(asked('pause'))).toEqual(['committed'])
  })
})
