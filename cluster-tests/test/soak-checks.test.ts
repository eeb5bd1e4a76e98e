// Shows that each check of the soak test at size can fail. Every case changes one thing in the ledger of a flawless test.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { auditChecks, cleanupChecks, createAuditTables } from '../src/soak/audit.ts'
import { mustServe } from '../src/soak/faults.ts'
import { acknowledged, SoakLedger } from '../src/soak/ledger.ts'
import { recordChecks } from '../src/soak/record-checks.ts'
import { judgeSoak, soakReport } from '../src/soak/report.ts'
import { levelChecks, runChecks } from '../src/soak/run-checks.ts'
import { callKinds, minuteMs, nodeIds, topicsOf } from '../src/soak/shape.ts'
import { readValue, valueFor } from '../src/soak/values.ts'

const shape = { minutes: 360, percent: 1, seed: 1 }
const endMs = Date.now()
const startMs = endMs - shape.minutes * minuteMs
const recentMs = endMs - minuteMs
const lastQuarter = `run_ms >= ${270 * minuteMs}`

/** The records of the flawless test, by id. Each was sent 100 ms after the one before, and acknowledged within 10 ms. */
const records: Record<
  number,
  {
    kind: string
    topic?: string
    offset?: number
    fate?: string
    dueMs?: number
    transaction?: number
  }
> = {
  1: { kind: 'sends', offset: 0 },
  2: { kind: 'sends', offset: 1 },
  3: { kind: 'timers', offset: 2, dueMs: recentMs + 305 },
  4: { kind: 'transactions', offset: 3, transaction: 4 },
  5: { kind: 'transactions', offset: 4, transaction: 4 },
  6: { kind: 'aborted Kafka transactions', fate: 'never' },
  7: { kind: 'sends', fate: 'unknown' },
  8: { kind: 'writes to the compacted topic', topic: 'table', offset: 0 },
  9: { kind: 'writes to the compacted topic', topic: 'table', offset: 1 },
  10: { kind: 'tenant sends', topic: 'tenant.0', offset: 0 },
}

const numbers = (count: number) =>
  `WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < ${count - 1})`

function addRecords(ledger: SoakLedger) {
  for (const [id, record] of Object.entries(records)) {
    const { kind, topic = 'orders', offset, fate = 'stored' } = record
    const sentMs = recentMs + 100 * Number(id)
    const times = [sentMs, record.dueMs ?? null, sentMs + 10]
    const insert = `INSERT INTO records VALUES (?, ?, ?, 'key', 0, ?, ?, ?, ?, ?, NULL)`
    ledger.run(insert, id, kind, topic, record.transaction ?? null, ...times, fate)
    if (offset === undefined) continue
    const { readers } = topicsOf(shape).find(({ name }) => name === topic)!
    for (const reader of [acknowledged, ...readers]) {
      const row = [id, reader, topic, offset, sentMs + 10]
      ledger.run('INSERT INTO deliveries VALUES (NULL, ?, ?, ?, 0, ?, 1, ?)', ...row)
    }
    ledger.run(`INSERT INTO found VALUES (?, 0, ?, 'key', ?, 1)`, topic, offset, id)
    ledger.run('INSERT OR IGNORE INTO starts VALUES (?, 0, 0)', topic)
  }
  const add = (kind: string, count: number) =>
    ledger.run(
      `${numbers(count)} INSERT INTO records (kind, topic, started_ms, ended_ms, fate)
       SELECT ?, 'bulk', ${startMs}, ${startMs}, 'stored' FROM n`,
      kind,
    )
  for (const kind of Object.keys(callKinds)) add(kind, 1)
  // The flood and the retention of one partition have their real sizes, in 1,000 s and in 25.6 MiB.
  add('sends beyond a quota', 12_000)
  ledger.run(`${numbers(850)} INSERT INTO found SELECT 'bulk', 0, i, '', 100 + i, 1 FROM n`)
  ledger.run(`INSERT INTO starts VALUES ('bulk', 0, 0)`)
}

function addRun(ledger: SoakLedger, minutes: number) {
  const lengthMs = minutes * minuteMs
  ledger.run(`INSERT INTO parts VALUES (1, 'abc', 2.4, ?, ?)`, startMs, startMs + lengthMs)
  ledger.run(`INSERT INTO processes VALUES (1, 'n1', 0, ?, 400)`, lengthMs)
  const own = { memoryMiB: 400, openFiles: 300, diskMiB: 6000, replicas: 20, 'limit heap': 0.3 }
  const shared = { sendP50Ms: 8, sendP99Ms: 40, backupAgeSeconds: 30, 'limit timersMax': 0.01 }
  for (const node of [...nodeIds, 'cluster']) {
    const measures = JSON.stringify(node === 'cluster' ? shared : own)
    const times = `SELECT i * ${lengthMs / 12}, ?, ? FROM n`
    ledger.run(`${numbers(12)} INSERT INTO samples ${times}`, node, measures)
  }
  for (const [kind, count] of Object.entries({ fault: 360, replacement: 4, restore: 6 }))
    ledger.run(`${numbers(count)} INSERT INTO events SELECT 0, 0, ?, '' FROM n`, kind)
}

function flawlessLedger(minutes: number) {
  const ledger = new SoakLedger(':memory:')
  onTestFinished(() => ledger[Symbol.dispose]())
  ledger.begin(shape)
  createAuditTables(ledger)
  addRecords(ledger)
  addRun(ledger, minutes)
  return ledger
}

const raise = (measure: string, value: number) =>
  `UPDATE samples SET measures = json_replace(measures, '$."${measure}"', ${value}) WHERE ${lastQuarter}`
const deliver = (record: number, reader: string, offset: number) =>
  `INSERT INTO deliveries VALUES (NULL, ${record}, '${reader}', 'orders', 0, ${offset}, 1, ${endMs})`
const find = (record: number) => `INSERT INTO found VALUES ('orders', 0, 9, 'key', ${record}, 1)`

/** For each check, the changes that it must each report. A change can consist of several statements. */
const flaws: Record<keyof typeof checks, string[]> = {
  'no record is lost, and transactions are whole': [
    `DELETE FROM deliveries WHERE record = 2 AND reader = 'kafka-consumer'`,
    deliver(7, 'python', 9),
    `UPDATE records SET fate = 'unknown' WHERE transaction_id = 4; DELETE FROM deliveries WHERE record = 5`,
  ],
  'no record is stored twice, or elsewhere than its acknowledgement says': [
    deliver(1, 'python', 9),
    `UPDATE deliveries SET partition = 1 WHERE record = 1 AND reader = '${acknowledged}'`,
  ],
  'no record is readable that was refused, aborted, cancelled, sent with an expired token or never sent':
    [deliver(6, 'python', 9), deliver(999_999, 'python', 9)],
  'every value arrives byte for byte': ['UPDATE deliveries SET is_intact = 0 WHERE id = 3'],
  'a record that is sent after the acknowledgement of another gets a higher offset': [
    'UPDATE deliveries SET offset = 9 WHERE record = 1',
  ],
  'each group receives the records of a key in order': [
    `UPDATE deliveries SET id = 999 WHERE record = 1 AND reader = 'handler'`,
  ],
  'no timer fires early': ['UPDATE records SET due_ms = due_ms + 6 WHERE id = 3'],
  'no record waits for more than five minutes': [
    `UPDATE deliveries SET at_ms = at_ms + ${5 * minuteMs} WHERE id = 3`,
  ],
  'the cluster recovers from each fault within three minutes': [
    `INSERT INTO events VALUES (0, 0, 'recovery', '181 s')`,
  ],
  'at most 5% of the calls of each kind fail': [
    `UPDATE records SET error = 'timeout' WHERE id BETWEEN 100 AND 710`,
    `DELETE FROM records WHERE kind = 'Python batches'`,
  ],
  'a flood keeps to its quota, and gets at least half of it': [
    'DELETE FROM records WHERE id > 7000',
    'UPDATE parts SET ended_ms = started_ms + 750000',
  ],
  'memory levels off': [raise('memoryMiB', 441)],
  'open files level off': [
    raise('openFiles', 321),
    `DELETE FROM samples WHERE node = 'n2' AND ${lastQuarter}`,
  ],
  'disk usage levels off': [raise('diskMiB', 6249)],
  'latency levels off': [raise('sendP50Ms', 15), raise('sendP99Ms', 101)],
  'the use of every limit levels off': [
    raise('limit timersMax', 0.0136),
    raise('limit heap', 0.34),
    `UPDATE samples SET measures = '{}'`,
  ],
  'the newest restore point is never more than ten minutes old': [
    raise('backupAgeSeconds', 601),
    `DELETE FROM samples WHERE node = 'cluster'`,
  ],
  'every node holds all the data and partitions': [raise('diskMiB', 51), raise('replicas', 19)],
  'one node runs for a third of the test without a restart': [
    `UPDATE processes SET ended_run_ms = ${119 * minuteMs}`,
  ],
  'the test has had its faults, replaced disks and restores': [
    `DELETE FROM events WHERE kind = 'fault' AND rowid > 287`,
    `DELETE FROM events WHERE rowid = (SELECT max(rowid) FROM events WHERE kind = 'replacement')`,
    `DELETE FROM events WHERE rowid = (SELECT max(rowid) FROM events WHERE kind = 'restore')`,
  ],
  'the links between the nodes have a delay': ['UPDATE parts SET round_trip_ms = 0.2'],
  'every record that was readable is at its offset, unless retention has deleted it': [
    'DELETE FROM found WHERE record = 2',
    'UPDATE found SET record = 7 WHERE record = 2',
  ],
  'no record is there twice': [find(1)],
  'no value has changed': ['UPDATE found SET is_intact = 0 WHERE record = 1'],
  'no record is there that must never be readable, or that was sent later': [
    find(6),
    find(999_999),
    `UPDATE records SET started_ms = ${endMs + 5_001} WHERE id = 2`,
  ],
  'the transactions of the last minutes are whole or absent': [
    'DELETE FROM found WHERE record = 5',
  ],
  'each key of the compacted topic has its last value': [
    'DELETE FROM found WHERE record = 9',
    `DELETE FROM found WHERE topic = 'table'`,
    'UPDATE records SET is_tombstone = 1 WHERE id = 9',
  ],
  'compaction removes old values': [
    `${numbers(17_000)} INSERT INTO found SELECT 'table', 1, i, '', NULL, 1 FROM n`,
  ],
  'no record of the last five minutes is deleted': [
    `UPDATE starts SET start = 1 WHERE topic = 'orders'`,
  ],
  'retention by size keeps enough': [`DELETE FROM found WHERE topic = 'bulk' AND offset < 50`],
  'retention by size keeps no more than two further segments': [
    `${numbers(200)} INSERT INTO found SELECT 'bulk', 0, 1000 + i, '', 2000 + i, 1 FROM n`,
  ],
  'retention by age deletes neither early nor late': [
    `UPDATE starts SET start = 1 WHERE topic = 'tenant.0'`,
    `UPDATE deliveries SET at_ms = at_ms - ${35 * minuteMs} WHERE record = 10`,
  ],
}

const checks = { ...recordChecks, ...levelChecks, ...runChecks, ...auditChecks, ...cleanupChecks }

test.for(Object.keys(checks) as (keyof typeof checks)[])(
  'the check "%s" passes a flawless test, and reports each flaw',
  (title) => {
    const ledger = flawlessLedger(title.startsWith('a flood') ? 1000 / 60 : shape.minutes)
    expect(checks[title](ledger, endMs)).toEqual([])
    expect(flaws[title].length).toBeGreaterThan(0)
    for (const flaw of flaws[title]) {
      ledger.run('BEGIN')
      for (const statement of flaw.split('; ')) ledger.run(statement)
      expect(checks[title](ledger, endMs), flaw).not.toEqual([])
      ledger.run('ROLLBACK')
    }
  },
)

test('the report names a problem of the ledger, and a failure in the log of a node', () => {
  const folder = mkdtempSync(join(tmpdir(), 'soak-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const ledger = flawlessLedger(1000 / 60)
  const report = () => soakReport(ledger, judgeSoak(ledger, folder))
  expect(report()).not.toContain('FAILED')
  expect(report()).toContain('| n1 | 1 | 16.7 | 400 |')

  ledger.run(`INSERT INTO events VALUES (0, 0, 'problem', 'n2 has exited')`)
  mkdirSync(join(folder, 'logs-1'))
  writeFileSync(join(folder, 'logs-1/n3.log'), '{"event":"background.failed"}\n')
  expect(report()).toMatch(/FAILED: no program exits.*\n {2}- minute 0.0: n2 has exited/)
  expect(report()).toMatch(/FAILED: no node logs a failure\n {2}- n3 has logged/)
})

test('a slow restore excuses deleted records only in the topics that are limited by age', () => {
  const ledger = flawlessLedger(1)
  const check = auditChecks['no record of the last five minutes is deleted']
  ledger.run(`UPDATE starts SET start = 1 WHERE topic = 'tenant.0'`)
  expect(check(ledger, endMs, 18 * minuteMs)).not.toEqual([])
  expect(check(ledger, endMs, 20 * minuteMs)).toEqual([])
  ledger.run(`UPDATE starts SET start = 1 WHERE topic = 'orders'`)
  expect(check(ledger, endMs, 20 * minuteMs)).not.toEqual([])
})

test('a cluster has not recovered while a node is down or unready, or a partition has no leader', () => {
  const node = { up: true, node: 'n1', ready: true, leaders: 1, replicas: 2 } as const
  expect(() => mustServe([node, node])).not.toThrow()
  expect(() => mustServe([node, node, { up: false }])).toThrow('n1 leads 1 of 2')
  expect(() => mustServe([node, node, { ...node, ready: false }])).toThrow('n1 leads 1 of 2')
  expect(() => mustServe([node, { ...node, leaders: 0 }])).toThrow('n1 leads 0 of 2')
})

test('a value names its record, and shows a changed byte', () => {
  const value = valueFor(17, 500)
  expect(readValue(value)).toEqual({ id: 17, isIntact: true })
  expect(readValue(`${value.slice(0, 99)}!${value.slice(100)}`).isIntact).toBe(false)
})

test('a test does not continue with other settings', () => {
  const ledger = flawlessLedger(1)
  expect(() => ledger.begin({ ...shape, percent: 2 })).toThrow('"percent":1')
})
