// Follows docs/operating/backups.md with a secure cluster under load, and restores it after the whole cluster is lost.
import { randomBytes, randomInt } from 'node:crypto'
import { readdirSync, rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { connect as connectNats } from '@nats-io/transport-node'
import { type Client, postgresStore, QuorateError, TerminalError, topic } from '@quorate/client'
import type { Pool } from 'pg'
import { waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { restore as rewindFiles } from '../../../src/power-cut/restore.ts'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { cuttable } from '../../../src/process/power-cuts.ts'
import {
  audit,
  type BookEntry,
  entries,
  post,
  postings,
} from '../../../src/process/transfer-books.ts'
import { describeWithLag } from '../../../src/process/workers.ts'
import { needs } from '../../support/needs.ts'
import { blocks } from '../../support/page-blocks.ts'
import {
  backups,
  disasters,
  linesOf,
  RunbookMachine,
  RunbookSite,
  recordsOf,
} from '../../support/runbook-site.ts'

const ballast = topic('ballast', { codec: 'bytes' })
const [refunds, receipts] = [topic<string>('refunds'), topic<string>('receipts')]
const patiently = { timeoutMs: 60_000, everyMs: 100 }
const leastOffsetAfterGap = 3_600_000_000
/** The entries of a transfer that is undecided at the cut of the last backup. */
const heldEntries = [-1, 1].map((cents) => ({ transfer: 'held', account: 'a0', cents }))
const nameOf = ({ transfer, cents }: BookEntry): string => `${transfer} ${cents}`

/** Books transfers, each of which is a transaction with two entries, and remembers the outcomes. */
class Teller {
  readonly told = new Map<string, string>()
  #isRunning = false
  #loop: Promise<void> | undefined

  get applied(): string[] {
    return [...this.told].filter(([, outcome]) => outcome === 'applied').map(([name]) => name)
  }

  start(client: Client): void {
    this.#isRunning = true
    this.#loop = this.#book(client)
    onTestFinished(() => this.stop())
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await this.#loop
  }

  async untilMore(count: number): Promise<void> {
    const target = this.applied.length + count
    await waitUntil('transfers are booked', () => this.applied.length >= target, patiently)
  }

  async #book(client: Client): Promise<void> {
    await using producer = client.producer()
    while (this.#isRunning) {
      const [transfer, amount] = [`t${this.told.size}`, randomInt(1, 10_000)]
      try {
        await producer.transaction((send) => {
          for (const cents of [-amount, amount])
            send(entries, { transfer, account: `a${randomInt(20)}`, cents })
        })
        this.told.set(transfer, 'applied')
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error
        this.told.set(transfer, error.outcome)
      }
      // The pause limits the load.
      await pause(150)
    }
  }
}

/** Writes each entry into a table that has no unique key, so that repeated work shows as a second row. */
function keepLedger(client: Client, pool: Pool) {
  const options = { group: 'ledger', store: postgresStore(pool) }
  return client.consume(entries, options, async ({ value }, tx) => {
    await tx.query('insert into ledger values ($1)', [nameOf(value)])
  })
}

async function untilHandled(client: Client, group: string): Promise<void> {
  const isDone = async () => (await client.admin.describeGroup(group))[0]!.lag === 0
  await waitUntil(`${group} has no lag`, isDone, patiently)
}

async function ledgerRows(pool: Pool): Promise<string[]> {
  return (await pool.query('select name from ledger')).rows.map(({ name }) => name).sort()
}

/**
 * The old ledger had handled every restored record, so it must gain exactly one row for each new entry. An entry that was
 * still held at the cut is not new: it gets an offset after the gap, but the store recognises it.
 */
async function expectLedgerContinued(client: Client, pool: Pool, oldRows: string[]): Promise<void> {
  const [restored, afterGap]: [string[], string[]] = [[], []]
  for await (const { value, offset } of client.stream(entries, { from: 'earliest', until: 'end' }))
    (offset < leastOffsetAfterGap ? restored : afterGap).push(nameOf(value))
  expect(oldRows).toEqual(expect.arrayContaining([...restored, ...heldEntries.map(nameOf)]))
  expect(afterGap).toEqual(expect.arrayContaining(heldEntries.map(nameOf)))
  expect(await ledgerRows(pool)).toEqual([...new Set([...oldRows, ...afterGap])].sort())
}

/** Stores `heldEntries` as half messages, and commits them after `work` has finished. */
async function holdTransferDuring(client: Client, work: () => Promise<unknown>): Promise<void> {
  const half = await client.halfMessages(entries, { producerGroup: 'bank', check: () => 'unknown' })
  await half.send(heldEntries[0]!, () => half.send(heldEntries[1]!, work))
}

/** Takes a backup, and lets the fault happen while it copies. Large records and a low rate make that last seconds. */
async function backUpDuring(desk: RunbookMachine, client: Client, fault: () => Promise<void>) {
  await using producer = client.producer()
  for (let count = 0; count < 4; count++) await producer.send(ballast, randomBytes(400_000))
  const isLocked = () =>
    readdirSync(desk.path('/backups/prod')).some((name) => name.startsWith('lock-'))
  const [{ stdout }] = await Promise.all([
    desk.paste(backups('backup create'), '--rate 256KiB'),
    waitUntil('the backup runs', isLocked, { timeoutMs: 60_000 }).then(fault),
  ])
  expect(stdout).toContain(': consistent')
}

async function backUpUnderFaults(site: RunbookSite, client: Client): Promise<void> {
  const { desk, machines } = site
  await backUpDuring(desk, client, async () => {
    await machines[1].stop('SIGKILL')
    await machines[1].start()
  })
  await site.untilReady()
  await backUpDuring(desk, client, async () => {
    await Promise.all(machines.map((machine) => machine.stop('SIGKILL')))
    for (const { data, node } of machines)
      rewindFiles({ root: data, journal: `${data}.journal`, mode: 'lose-all', seed: node })
    await Promise.all(machines.map((machine) => machine.start()))
  })
  await site.untilReady()
  expect((await desk.paste(backups('backup verify'), '--all')).stdout).toMatch(
    /^000001-.* is intact.*\n000002-.* is intact/,
  )
}

/** Leaves one dead letter and, after it, one record that nobody has handled. */
async function failRefund(client: Client, pool: Pool): Promise<void> {
  const options = { group: 'refunds', store: postgresStore(pool), onError: () => {} }
  const consumer = await client.consume(refunds, options, () => {
    throw new TerminalError('the bank is closed')
  })
  await using producer = client.producer()
  await producer.send(refunds, 'dead')
  const isDead = async () => (await client.admin.listDeadLetters('refunds')).length === 1
  await waitUntil('the refund is a dead letter', isDead, patiently)
  await consumer.close()
  await producer.send(refunds, 'waiting')
}

async function expectRefundsReplayed(site: RunbookSite, client: Client, pool: Pool): Promise<void> {
  const options = { group: 'refunds', store: postgresStore(pool) }
  await using _consumer = await client.consume(refunds, options, ({ value, send }) => {
    send(receipts, value)
  })
  await site.desk.paste('quorate dlq replay refunds --yes')
  const hasBoth = async () => (await recordsOf(client, receipts)).length >= 2
  await waitUntil('both refunds have a receipt', hasBoth, patiently)
  await untilHandled(client, 'refunds')
  expect((await recordsOf(client, receipts)).sort()).toEqual(['dead', 'waiting'])
  expect(await client.admin.listDeadLetters('refunds')).toEqual([])
}

/** nats.js consumes the restored records of a topic, and a record after the gap. */
async function expectStockClientCrossesGap({ desk, machines }: RunbookSite): Promise<void> {
  const { user, password: pass, ca } = JSON.parse(desk.read('ada.json'))
  const tls = { ca, servername: 'localhost' }
  const connection = await connectNats({ servers: machines[0].address, user, pass, tls })
  onTestFinished(() => connection.close())
  const ask = async (subject: string, body: string) =>
    (await connection.request(subject, body, { timeout: 30_000 })).json<NatsReply>()
  const { offset } = await ask('$Q.1.send.refunds', '"later"')
  expect(offset).toBeGreaterThan(leastOffsetAfterGap)
  const received: string[] = []
  const receive = async (): Promise<boolean> => {
    for (const { value, ack } of (await ask('$Q.1.receive.stock.refunds', '{}')).messages) {
      received.push(value)
      await ask(ack, '+ACK')
    }
    return received.length >= 3
  }
  await waitUntil('nats.js has received three messages', receive, patiently)
  expect(received).toEqual(['"dead"', '"waiting"', '"later"'])
  await connection.close()
}

interface NatsReply {
  readonly offset: number
  readonly messages: readonly { readonly value: string; readonly ack: string }[]
}

/** The old n1 comes back on another machine, and finds the new nodes at the addresses of its old peers. */
async function expectOldNodeReported(site: RunbookSite): Promise<void> {
  const stray = new RunbookMachine(site, 5)
  stray.node = 'n1'
  site.machines[0].copyTo(stray, '/var/lib/quorate/old-n1', '/var/lib/quorate/n1')
  await stray.start()
  await waitUntil('it is refused', () => stray.journal.includes('QUORATE_WRONG_CLUSTER'), {
    ...patiently,
    explain: () => stray.journal,
  })
  const { clusterId } = JSON.parse(site.desk.read('plan.json'))
  expect(await site.desk.run('quorate doctor --check')).toMatchObject({
    exitCode: 1,
    stdout: expect.stringContaining(`n1 of the old cluster ${clusterId} is still running`),
  })
  await stray.stop('SIGKILL')
}

/**
 * Runs the applications while backups are taken, and destroys the cluster some time after the last one. Returns the
 * transfers that were acknowledged before that backup, and those that began after it.
 */
async function workAndLoseEverything(site: RunbookSite, teller: Teller, pool: Pool) {
  const { desk } = site
  const client = await site.connect()
  for (const each of [entries, postings]) await client.admin.createTopic(each, { partitions: 3 })
  for (const each of [ballast, refunds, receipts])
    await client.admin.createTopic(each.name, { partitions: 1 })
  await failRefund(client, pool)
  await post(client)
  const ledger = await keepLedger(client, pool)
  teller.start(client)
  await teller.untilMore(5)
  await backUpUnderFaults(site, client)

  // The last backup has entries that the ledger has not acknowledged. It handles them only after the cut.
  await ledger.close()
  await teller.untilMore(5)
  const before = teller.applied
  desk.copyTo(desk, 'backup.json', '/etc/quorate/backup.json')
  await desk.paste(backups('enable --now quorate-backup.timer'))
  await holdTransferDuring(client, () => desk.paste(backups('[Service]')))
  const firstLost = teller.told.size + 1
  await keepLedger(client, pool)
  await teller.untilMore(5)
  await teller.stop()
  await untilHandled(client, 'ledger')
  await client.close()
  await desk.paste(backups('rclone sync'))
  expect((await desk.paste(backups('backup ls'))).stdout.match(/consistent/g)).toHaveLength(3)
  site.expectNoSecretIn(desk.path('/backups/prod'))

  await Promise.all(site.machines.map((machine) => machine.stop('SIGKILL')))
  for (const machine of site.machines) machine.variables = {}
  rmSync(desk.path('/backups/prod'), { recursive: true })
  return { before, lost: [...teller.told.keys()].slice(firstLost) }
}

test('backups taken under load, a kill and a power cut restore balanced books, and a store neither skips nor repeats a restored message', {
  ...needs('postgres', 'power-cut'),
  timeout: 300_000,
}, async () => {
  await using postgres = await PostgresServer.start()
  const pool = postgres.pool()
  await pool.query('create table ledger (name text)')
  const [site, teller] = [new RunbookSite(), new Teller()]
  const { desk } = site
  for (const machine of site.machines) machine.variables = cuttable(machine.data)
  await site.install()
  await desk.paste(backups('user add backup'))
  const { before, lost } = await workAndLoseEverything(site, teller, pool)
  const oldRows = await ledgerRows(pool)

  await desk.paste(disasters('rclone copy') + disasters('backup ls'))
  expect(await site.restore()).toContain('restored users: ada, backup')
  expect((await desk.paste(backups('quorate user ls'))).stdout).toContain(', locked')
  const client = await site.connect()
  expect((await describeWithLag(client, 'ledger', patiently.timeoutMs)).lag).toBeGreaterThan(0)
  await Promise.all([post(client), keepLedger(client, pool)])
  await client.halfMessages(entries, { producerGroup: 'bank', check: () => 'commit' })
  const later = teller.told.size
  teller.start(client)
  await teller.untilMore(10)
  await teller.stop()

  // Transfers that ended during the last backup may be on either side of its cut.
  const told = new Map([...teller.told].filter(([, outcome]) => outcome === 'not-applied'))
  for (const name of [...before, 'held']) told.set(name, 'applied')
  for (const name of lost) told.set(name, 'not-applied')
  for (const [name, outcome] of [...teller.told].slice(later)) told.set(name, outcome)
  await expect
    .poll(
      async () => audit(told, await recordsOf(client, entries), await recordsOf(client, postings)),
      { timeout: 60_000, interval: 200 },
    )
    .toEqual([])
  await untilHandled(client, 'ledger')
  await expectLedgerContinued(client, pool, oldRows)

  await expectRefundsReplayed(site, client, pool)
  await expectStockClientCrossesGap(site)
  await expectOldNodeReported(site)
  await desk.paste(backups('prod-old') + linesOf(backups('[Service]')).join('\n'))
  expect(readdirSync(`${site.folder}/offsite`)).toEqual(['prod', 'prod-old'])
  // undo-mistake.test.ts follows the section on continuous backup.
  const continuous = blocks('docs/operating/backups.md', 'Back up continuously')
  const own = blocks('docs/operating/backups.md').filter((block) => !continuous.includes(block))
  const lines = own.flatMap(linesOf)
  expect(lines.filter((line) => !site.pasted.has(line))).toEqual([])
})
