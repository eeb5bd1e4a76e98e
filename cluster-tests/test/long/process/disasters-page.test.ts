// Follows the runbooks of docs/operating/disasters.md, one after the other, with one secure cluster in three zones.
// backups-page.test.ts follows "The whole cluster is lost". undo-mistake.test.ts follows "Undo a mistake" with a bucket,
// and this file follows its first runbook with a directory of scheduled backups.
import { rmSync } from 'node:fs'
import { type Client, topic } from '@quorate/client'
import { waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { blocks } from '../../support/page-blocks.ts'
import {
  backups,
  disasters,
  linesOf,
  RunbookMachine,
  RunbookSite,
  recordsOf,
} from '../../support/runbook-site.ts'

const orders = topic<string>('orders', { key: (value) => value })

/** A cluster with the topic `orders`, and the records that it has acknowledged. */
class Shop {
  readonly site = new RunbookSite()
  readonly sent: string[] = []
  client!: Client

  async send(name: string): Promise<void> {
    await using producer = this.client.producer()
    const values = Array.from({ length: 12 }, (_, index) => `${name} ${index}`)
    await producer.transaction((send) => {
      for (const value of values) send(orders, value)
    })
    this.sent.push(...values)
  }

  async expectAllOrders(): Promise<void> {
    expect((await recordsOf(this.client, orders)).sort()).toEqual(this.sent.toSorted())
  }

  /** Repeats `cluster status --check` until it succeeds, and returns its output. */
  untilHealthy(): Promise<string> {
    const check = async (): Promise<string> =>
      (await this.site.desk.paste(disasters('status --check'))).stdout
    return waitUntil('nothing needs attention', check, { timeoutMs: 60_000, everyMs: 2000 })
  }
}

async function deleteTopic(shop: Shop): Promise<void> {
  const { desk } = shop.site
  await desk.paste('quorate consume orders --group billing --max 5')
  await desk.paste(backups('user add backup') + backups('backup create'))
  await shop.client.close()
  const beforeMistake = new Date().toISOString()
  await desk.paste('quorate topic rm orders --yes')
  await desk.paste(backups('backup create'))

  expect((await desk.paste(disasters('backup ls'))).stdout.match(/consistent/g)).toHaveLength(2)
  const lines = linesOf(disasters('mkdir rescue')).filter((line) => !line.includes('bucket.env'))
  await desk.paste(lines.slice(0, -1).join('\n'), '', (line) =>
    line.replace('s3://acme/prod', '/backups/prod').replace(/(?<=--at )\S+/, beforeMistake),
  )
  await desk.start(lines.at(-1))
  await desk.untilReady(8333)
  const [list, consume] = linesOf(disasters('topic ls'))
  expect((await desk.paste(list!)).stdout).toMatch(/^orders +\d+ +6 +1 +7d/m)
  const exported = () => desk.read('rescue/orders.jsonl').trim().split('\n')
  await desk.paste(consume!, '--group billing --yes')
  expect(exported()).toHaveLength(shop.sent.length - 5)
  await desk.paste(consume!)
  await desk.paste(disasters('topic create'))
  await desk.stop('SIGINT')
  shop.client = await shop.site.connect()
  await shop.expectAllOrders()
}

async function loseDisk(shop: Shop): Promise<void> {
  const { desk, machines } = shop.site
  await machines[1].loseDisk()
  await shop.send('without n2')
  await machines[1].paste(disasters('systemctl stop'))
  await desk.paste(disasters('replace-node n2'))
  await machines[1].paste(disasters('rm -rf'))
  await machines[1].setUp()
  await machines[1].untilReady()
  await shop.untilHealthy()
}

async function loseZone(shop: Shop): Promise<RunbookMachine> {
  const { desk, machines } = shop.site
  await machines[2].loseDisk()
  await shop.send('without zone c')
  await desk.paste(disasters('cluster status\n'))
  await desk.paste(disasters('replace-node n3'))
  const replacement = new RunbookMachine(shop.site, 4)
  replacement.node = 'n3'
  replacement.variables = { QUORATE_ZONE: 'd' }
  await replacement.setUp()
  await replacement.untilReady()
  await desk.paste(linesOf(disasters('rebalance'))[0]!)
  expect(await shop.untilHealthy()).toMatch(/^n3 +d /m)
  return replacement
}

/** securing.test.ts goes on to replace the authority and a node with a rebuilt plan. */
async function losePlan({ site }: Shop): Promise<void> {
  const { desk, machines } = site
  const { secret } = JSON.parse(desk.read('plan.json'))
  for (const file of ['plan.json', 'ca.pem']) rmSync(desk.path(file))
  await machines[0].paste(disasters('rebuild-plan'))
  for (const file of ['plan.json', 'ca.pem']) machines[0].copyTo(desk, file)
  const { stdout } = await desk.paste(disasters('status --plan'))
  expect(stdout).toContain(`${site.subnet}.4:4222`)
  expect(JSON.parse(desk.read('plan.json')).secret).toBe(secret)
}

/** The two nodes fail one after the other, so the survivor has taken part in the last commits. */
async function loseMajority(shop: Shop, third: RunbookMachine): Promise<void> {
  const { site } = shop
  const { desk } = site
  const [survivor, second] = site.machines
  await third.loseDisk()
  await shop.send('after the last backup')
  await shop.client.close()
  await second.loseDisk()

  await survivor.paste(disasters('systemctl disable'))
  desk.copyTo(survivor, '/backups/prod')
  expect((await survivor.paste(disasters('backup create'))).stdout).toContain(': salvaged')
  survivor.copyTo(desk, '/backups/prod')
  site.expectNoSecretIn(desk.path('/backups/prod'))
  const verified = JSON.parse((await desk.paste(disasters('backup verify'))).stdout)
  expect(verified.backups).toMatchObject([{ kind: 'salvaged', report: { transactions: [] } }])
  expect(await site.restore('--yes')).toContain('! the backup was salvaged')
  shop.client = await site.connect()
  await shop.send('after the restore')
}

test('the runbooks for a deleted topic, a disk, a zone, the plan and a majority of the disks lose no record', {
  timeout: 300_000,
}, async () => {
  const shop = new Shop()
  const { site } = shop
  for (const [index, machine] of site.machines.entries())
    machine.variables = { QUORATE_ZONE: 'abc'[index]! }
  await site.install()
  shop.client = await site.connect()
  await shop.client.admin.createTopic(orders, { partitions: 6 })
  await shop.send('first')

  await deleteTopic(shop)
  await loseDisk(shop)
  const third = await loseZone(shop)
  await shop.expectAllOrders()
  await losePlan(shop)
  await loseMajority(shop, third)
  await shop.expectAllOrders()

  const page = 'docs/operating/disasters.md'
  const withBucket = [
    'Restore a topic that was deleted by mistake',
    'Take the whole cluster back in time',
  ]
  const elsewhere = withBucket.flatMap((heading) => blocks(page, heading))
  const own = blocks(page).filter((block) => !elsewhere.includes(block))
  const left = own.flatMap(linesOf).filter((line) => !site.pasted.has(line))
  expect(left).toEqual(linesOf(disasters('rclone copy')))
})
