// Follows "Back up continuously" in docs/operating/backups.md, and then "Undo a mistake" in docs/operating/disasters.md,
// with a secure cluster and each S3 server.
import { type Client, topic } from '@quorate/client'
import { waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { s3ServerKinds } from '../../../src/process/s3-server.ts'
import { BucketSite, onEach, restoredTimeIn, untilPrepared } from '../../support/bucket-site.ts'
import { needs } from '../../support/needs.ts'
import { Runbook } from '../../support/page-blocks.ts'
import { linesOf, recordsOf } from '../../support/runbook-site.ts'

const page = 'docs/operating/disasters.md'
const [orders, invoices] = ['orders', 'invoices'].map((name) =>
  topic<string>(name, { key: (value) => value }),
)
const valuesOf = (...names: string[]): string[] =>
  names.flatMap((name) => Array.from({ length: 12 }, (_, index) => `${name} ${index}`)).sort()
const withTime = (timeMs: number) => (line: string) =>
  line.replace(/(?<=--at )\S+/, new Date(timeMs).toISOString())

/** Sends the same values to both topics in one transaction. */
async function send(client: Client, name: string): Promise<void> {
  await using producer = client.producer()
  await producer.transaction((send) => {
    for (const value of valuesOf(name)) for (const each of [orders!, invoices!]) send(each, value)
  })
  await expect.poll(() => client.admin.listTransactions()).toEqual([])
}

async function expectBothTopics(client: Client, ...names: string[]): Promise<void> {
  for (const each of [orders!, invoices!])
    await expect
      .poll(async () => (await recordsOf(client, each)).sort())
      .toEqual(valuesOf(...names))
}

async function checkBackup(site: BucketSite): Promise<void> {
  const runbook = new Runbook('docs/operating/backups.md', 'Back up continuously')
  // The site has followed these two steps.
  runbook.next('[Service]')
  runbook.next('enable --now quorate-journal')
  const settings = 'set -a; . /etc/quorate/bucket.env; set +a\n'
  const { stdout } = await site.first.backup.paste(settings + runbook.last('backup verify'))
  expect(stdout).toMatch(/ consistent .* point .* is intact/s)
}

async function restoreTopic(site: BucketSite, client: Client, pointMs: number): Promise<void> {
  const { desk, first } = site
  const runbook = new Runbook(page, 'Restore a topic that was deleted by mistake')
  await waitUntil('the point is a second old', () => Date.now() > pointMs + 1000)
  await desk.paste('quorate topic rm orders --yes')
  await site.untilNewPoint('prod', first)

  const search = runbook.next('journalctl')
  const logs = await Promise.all(first.nodes.map((machine) => machine.run(search)))
  const event = JSON.parse(logs.map(({ stdout }) => stdout).join(''))
  expect(event.resource).toBe('topic orders')
  const lines = linesOf(runbook.next('--at'))
  await desk.paste(lines.slice(0, -1).join('\n'), '', withTime(Date.parse(event.time) - 1000))
  await desk.start(lines.at(-1))
  await desk.untilReady(8333)
  await desk.paste(runbook.next('consume') + runbook.last('produce'))
  await desk.stop('SIGINT')
  await client.close()
}

async function rewind(site: BucketSite, goodMs: number): Promise<void> {
  const { desk, first, second } = site
  const runbook = new Runbook(page, 'Take the whole cluster back in time')
  await first.backup.paste(runbook.next('disable --now quorate-journal'))
  const { stderr } = await desk.paste(runbook.next('--at'), '', withTime(goodMs))
  expect(Date.parse(restoredTimeIn(stderr))).toBe(goodMs)
  await onEach(first, runbook.next('mv '))
  for (const machine of first.nodes) {
    desk.copyTo(machine, 'rewound/plan.json', 'plan.json')
    site.saveBucketSettings(machine)
  }
  await onEach(first, runbook.next('--node n1'))
  await site.untilReady()
  expect((await desk.paste(runbook.next('cert trust'))).stdout).toMatch(/^backup /m)
  desk.copyTo(first.backup, 'backup.json', '/etc/quorate/backup.json')
  await first.backup.paste(runbook.next('quorate-journal'))
  await site.untilNewPoint('prod-2', first)
  await onEach(second, runbook.last('quorate-standby'))
  const showLog = 'journalctl -u quorate-standby -n 5'
  await untilPrepared(second, showLog, site.clusterIdIn('rewound/plan.json'))
}

test.for(s3ServerKinds)(
  'with %s, a deleted topic is copied back, and the whole cluster returns to the moment before a bad deploy',
  { ...needs('s3-servers'), timeout: 300_000 },
  async (kind) => {
    const site = await BucketSite.open(kind)
    let client = await site.connect()
    for (const each of [orders!, invoices!]) await client.admin.createTopic(each, { partitions: 6 })
    await site.untilNewPoint('prod', site.first)
    await send(client, 'first')
    const pointMs = await site.untilNewPoint('prod', site.first)
    await checkBackup(site)
    await restoreTopic(site, client, pointMs)

    client = await site.connect()
    await send(client, 'good')
    await expectBothTopics(client, 'first', 'good')
    const goodMs = await site.untilNewPoint('prod', site.first)
    await send(client, 'bad')
    await site.untilNewPoint('prod', site.first)
    // The standby is now ahead of the moment that is restored.
    await site.setUpStandby()
    await client.close()
    await rewind(site, goodMs)
    client = await site.connect()
    await send(client, 'later')
    await expectBothTopics(client, 'first', 'good', 'later')
  },
)
