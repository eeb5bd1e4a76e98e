// The counters of the demo load, against a log in memory that can lose and duplicate records.
import { QuorateError } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { type CheckResult, LogCheck, windowSends } from '../src/dev/demo/log-check.ts'
import { Billing, newOrder } from '../src/dev/demo/orders.ts'

const clean = { checked: 0, lost: 0, duplicated: 0, problems: [] }

/** One partition, whose offsets are the indexes of `values`. */
class Log {
  readonly values: string[] = []
  readonly checker = new LogCheck('orders', [0])
  /** The offset below which retention has deleted the records. */
  first = 0
  lastRead = 0
  #sent = 0

  send(count: number): void {
    for (let each = 0; each < count; each += 1) {
      this.#sent += 1
      const value = `order ${this.#sent}`
      this.checker.sending('key', value)({ partition: 0, offset: this.values.push(value) - 1 })
    }
  }

  check(duringRead = (): void => {}): Promise<CheckResult> {
    return this.checker.check(async ([from]) => {
      const start = Math.min(Math.max(from!, this.first), this.values.length)
      const records = this.values.slice(start).map((value, at) => ({
        topic: 'orders',
        partition: 0,
        offset: start + at,
        key: 'key',
        value,
      }))
      this.lastRead = records.length
      duringRead()
      return { starts: [start], records }
    })
  }
}

describe('the check of the demo load', () => {
  test('counts each loss once, also of records that an earlier check has seen', async () => {
    const log = new Log()
    log.send(10)
    expect(await log.check()).toEqual({ ...clean, checked: 10 })
    // A new leader lacks the last three records, and gives their offsets to others.
    log.values.length = 7
    log.send(2)
    expect(await log.check()).toEqual({ ...clean, checked: 2, lost: 3 })
    expect(await log.check()).toEqual(clean)
  })

  test('counts more losses than the checker reports at once', async () => {
    const log = new Log()
    log.send(windowSends + 150)
    log.values.fill('a record of somebody else', 0, 150)
    expect((await log.check()).lost + (await log.check()).lost).toBe(150)
    expect(await log.check()).toEqual(clean)
  })

  test('keeps a loss for the next check if it cannot be confirmed', async () => {
    const log = new Log()
    log.send(1)
    log.values.length = 0
    const empty = async () => ({ starts: [0], records: [] })
    const unconfirmed = log.checker.check(empty, () => Promise.reject(new Error('down')))
    await expect(unconfirmed).rejects.toThrow('down')
    expect(await log.check()).toEqual({ ...clean, checked: 1, lost: 1 })
  })

  test('counts a duplicate once', async () => {
    const log = new Log()
    log.send(5)
    await log.check()
    log.values.push('order 2')
    expect(await log.check()).toEqual({ ...clean, duplicated: 1 })
    expect(await log.check()).toEqual(clean)
  })

  test('reports a record that is stored although its send has failed', async () => {
    const log = new Log()
    const error = new QuorateError('QUORATE_DELIVERY_TIMEOUT', 'late', { outcome: 'not-applied' })
    log.checker.sending('key', 'refused')({ error })
    log.values.push('refused')
    expect((await log.check()).problems).toEqual([expect.stringMatching(/^aborted-read: refused/)])
    expect(await log.check()).toEqual(clean)
  })

  test('does not take unknown outcomes, late sends, foreign records or retention for a loss', async () => {
    const log = new Log()
    log.send(4)
    log.first = 2
    const error = new QuorateError('QUORATE_DELIVERY_TIMEOUT', 'late', { outcome: 'unknown' })
    log.checker.sending('key', 'never stored')({ error })
    log.checker.sending('key', 'stored')({ error })
    log.values.push('stored', 'foreign', 'foreign')
    expect(await log.check(() => log.send(3))).toEqual({ ...clean, checked: 2 })
    expect(log.checker.isComplete).toBe(false)
    expect(await log.check()).toEqual({ ...clean, checked: 3 })
    expect(log.checker.isComplete).toBe(true)
  })

  test('stops the sends while it cannot read, and then reads only a bounded window', async () => {
    const log = new Log()
    while (!log.checker.isFull) log.send(100)
    await expect(log.checker.check(() => Promise.reject(new Error('down')))).rejects.toThrow('down')
    expect(await log.check()).toEqual({ ...clean, checked: log.values.length })
    expect(log.checker.isFull).toBe(false)
    log.send(10)
    expect(await log.check()).toEqual({ ...clean, checked: 10 })
    expect(log.lastRead).toBe(windowSends + 10)
  })
})

test('a declined order counts as a dead letter until it is replayed, and a second delivery is counted apart', () => {
  const billing = new Billing()
  const declined = newOrder(25)
  expect(() => billing.bill(declined, 3)).toThrow('was declined')
  billing.giveUp(declined)
  expect(billing).toMatchObject({ handled: 0, deadLettered: 1 })
  billing.bill(declined, 1)
  billing.bill(declined, 1)
  expect(billing).toMatchObject({ handled: 1, deadLettered: 0, redelivered: 1 })
})
