// A user's tasks in the web console, done in Chromium against the three nodes of `quorate dev`. The tests share one
// cluster and run in order. Each checks its effect through the client library, not only on the page.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { topic } from '@quorate/client'
import { callOperation } from '@quorate/protocol/private'
import type { Browser, Locator, Page } from 'playwright-core'
import { waitUntil } from 'quorate/laboratory'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { isLongTier } from '../../../../scripts/testing/tier.ts'
import { launchBrowser, untilLoaded } from '../../../src/console/browser.ts'
import { DevCluster } from '../../../src/console/dev-cluster.ts'
import {
  failInvoices,
  invoiceCount,
  invoices,
  storeDocuments,
} from '../../../src/console/haystacks.ts'
import { orderCounts, orderOf, orders, Shop, views } from '../../../src/console/shop.ts'
import { drainGroup, numbered, writeTopic } from '../../support/kafka/kcat.ts'
import { WireConnection } from '../../support/kafka/wire-connection.ts'
import { needs } from '../../support/needs.ts'

const axeSource = readFileSync(
  createRequire(import.meta.url).resolve('axe-core/axe.min.js'),
  'utf8',
)
const cliReference = readFileSync(
  resolve(import.meta.dirname, '../../../../docs/reference/cli.md'),
  'utf8',
)

/** The number of one more order, which a test sends. */
const lateOrder = orderCounts.old + orderCounts.recent
const newerCount = orderCounts.recent + 1

let dev: DevCluster
let shop: Shop
let browser: Browser
let page: Page
/** Uncaught errors, violations of the Content-Security-Policy, and requests to other hosts. */
const offences: string[] = []

async function open(link: string, origin = dev.file.console): Promise<void> {
  await page.goto(`${origin}/${link}`)
  await untilLoaded(page)
}

const button = (name: string, within: Locator | Page = page) =>
  within.getByRole('button', { name, exact: true })
const link = (name: string) => page.locator('main').getByRole('link', { name, exact: true })
const dialog = () => page.getByRole('dialog')
const rows = (table: string) => page.getByRole('table', { name: table }).locator('tbody tr')
const errorGroups = () => page.getByRole('list', { name: 'Errors' }).getByRole('listitem')
const stat = (label: string) =>
  page.locator('.stat', { has: page.getByText(label, { exact: true }) }).locator('.stat-value')
const shows = (text: string | RegExp, within: Locator | Page = page) =>
  within.getByText(text).first().waitFor()
const until = (what: string, condition: () => unknown) =>
  waitUntil(what, async () => Boolean(await condition()), { timeoutMs: 20_000 })

/** Confirms the open dialog, and returns the command that it showed, whose flags must exist. */
async function confirm(label: string): Promise<string> {
  const command = await dialog().locator('.command code').innerText()
  const line = command.slice(command.lastIndexOf('quorate '))
  const help = cliReference
    .split(/^## /m)
    .find((section) => line.startsWith(`${section.split('\n', 1)[0]} `))
  expect(help, command).toBeDefined()
  const flags = /--[\w-]+/g
  for (const [flag] of line.matchAll(flags)) expect(help!.match(flags), command).toContain(flag)
  await button(label, dialog()).click()
  await dialog().waitFor({ state: 'detached' })
  return command
}

async function expectAccessible(what: string): Promise<void> {
  if (!(await page.evaluate('"axe" in window'))) await page.evaluate(axeSource)
  const found =
    await page.evaluate(`axe.run({ resultTypes: ['violations'] }).then(({ violations }) => violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .map(({ id, nodes }) => id + ': ' + nodes.map(({ html }) => html.slice(0, 200)).slice(0, 3).join(' ')))`)
  expect(found, what).toEqual([])
}

async function valuesOf(name: string): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of shop.client.stream(topic(name, { codec: 'text' }), {
    until: 'end',
  }))
    values.push(value)
  return values
}

async function logIn(user: string): Promise<void> {
  const { password } = JSON.parse(readFileSync(join(dev.folder, `${user}.json`), 'utf8'))
  await page.getByLabel('User', { exact: true }).fill(user)
  await page.getByLabel('Password', { exact: true }).fill(password)
  await page.keyboard.press('Enter')
  await shows(`Logged in as ${user}`)
}

describe('the console', needs('chromium'), () => {
  beforeAll(async () => {
    dev = new DevCluster()
    browser = await launchBrowser()
    shop = await Shop.open(dev)
    page = await browser.newPage({ viewport: { width: 1360, height: 900 } })
    page.setDefaultTimeout(20_000)
    page.on('pageerror', (error) => offences.push(String(error)))
    page.on(
      'console',
      (message) =>
        void (/Content.Security.Policy/.test(message.text()) && offences.push(message.text())),
    )
    page.on(
      'request',
      (request) =>
        void (
          /^(http:\/\/127\.0\.0\.1:|blob:|data:)/.test(request.url()) ||
          offences.push(request.url())
        ),
    )
  }, 120_000)

  afterEach(() => expect(offences.splice(0)).toEqual([]))

  afterAll(async () => {
    await Promise.all([browser?.close(), shop?.close()])
    await dev.stop()
  })

  test('every view fits 360 pixels, and has no serious accessibility problem in either theme', async () => {
    for (const [index, [name, address]] of Object.entries(views).entries()) {
      await open(address)
      expect(await page.locator('main').innerText(), name).not.toMatch(
        /could not|[Nn]ot found|undefined|NaN/,
      )
      // The themes differ only in their colours, so each view is checked in one of them.
      await page.emulateMedia({ colorScheme: index % 2 === 0 ? 'light' : 'dark' })
      await expectAccessible(name)
      await page.setViewportSize({ width: 360, height: 800 })
      expect(await page.evaluate('document.documentElement.scrollWidth'), name).toBeLessThanOrEqual(
        360,
      )
      await page.setViewportSize({ width: 1360, height: 900 })
    }
  })

  test('the overview needs six requests, none of which waits for another', async () => {
    await using tab = await browser.newPage()
    const paths: string[] = []
    const all = Promise.withResolvers<void>()
    await tab.route('**/api/v1/**', async (route) => {
      const request = route.request()
      if (request.resourceType() === 'fetch') {
        if (paths.push(new URL(request.url()).pathname.replace('/api/v1/', '')) === 6) all.resolve()
        await all.promise
      }
      await route.continue()
    })
    await tab.goto(dev.file.console)
    await untilLoaded(tab)
    await shows('records in', tab)
    // On a slow machine, the page may have repeated some of them by now.
    expect(new Set(paths)).toEqual(
      new Set(['cluster', 'cluster/partitions', 'diagnoses', 'groups', 'rates', 'topics']),
    )
    await tab.unrouteAll({ behavior: 'ignoreErrors' })
  })

  test('a user creates a topic and sends a record with the keyboard', async () => {
    await open('#/topics')
    await button('Create topic').press('Enter')
    await page.keyboard.type('notes')
    await page.keyboard.press('Tab')
    await page.keyboard.type('2')
    await expectAccessible('a dialog')
    expect(await confirm('Create')).toBe('quorate topic create notes --partitions 2')
    await link('Records').click()
    await shows('There are no records here')
    await button('Send a record').click()
    await dialog().getByLabel('Value').fill('{"note":"it\'s here"}')
    await dialog().getByLabel('Key').fill('first')
    await confirm('Send')
    await shows('{"note":"it\'s here"}', rows('Records'))
    expect(await valuesOf('notes')).toEqual(['{"note":"it\'s here"}'])
  })

  test('a user deletes a key with a tombstone', async () => {
    await open('#/topics/notes/records')
    await button('Send a record').click()
    await button('Tombstone', dialog()).click()
    expect(await button('Send', dialog()).isDisabled()).toBe(true)
    await dialog().getByLabel('Key').fill('first')
    expect(await confirm('Send')).toMatch(/ first \| quorate produce notes --tombstone$/)
    await shows('tombstone', rows('Records'))
    expect((await valuesOf('notes')).at(-1)).toBeNull()
    await rows('Records').getByText('tombstone').click()
    await shows('This record has no value.')
  })

  test('a user finds a record by its key, and sees its state in each group', async () => {
    await open('#/topics/orders/records')
    await page.getByLabel('Key').fill('customer-7')
    await button('Search').click()
    await shows(/^3 records among/)
    const listed = await rows('Records').allInnerTexts()
    expect(listed.map((row) => /order-\d+/.exec(row)?.[0])).toEqual([
      'order-107',
      'order-57',
      'order-7',
    ])
    // The search is in the address, so it survives a reload.
    await page.reload()
    await rows('Records').nth(2).getByText('order-7').click()
    const group = (name: string) =>
      page.getByRole('listitem').filter({ has: page.getByRole('link', { name }) })
    await shows('Acknowledged', group('billing'))
    await shows('Acknowledged', group('shipping'))
    await shows('"order-7"')
  })

  test('whatever users wrote is shown as text', async () => {
    const notes = topic('notes', { codec: 'bytes' })
    const markup = '<img src=x onerror="throw new Error(1)">'
    const show = async (value: string | Uint8Array): Promise<string> => {
      const options = { key: `${markup}\u202e`, headers: { [markup]: '\u001b[31m' } }
      const { partition, offset } = await shop.client
        .producer()
        .send(notes, Buffer.from(value), options)
      await open(`#/topics/notes/records/${partition}/${offset}`)
      await shows(`notes/${partition}/${offset}`, page.getByRole('heading'))
      return page.locator('pre.value').innerText()
    }
    expect(await show(`${markup}\u0000\u202eevil`)).toBe(`${markup}⟨U+0000⟩⟨U+202E⟩evil`)
    await shows(`${markup}⟨U+202E⟩`)
    await shows('⟨U+001B⟩[31m', rows('Headers'))
    expect(await page.locator('main img').count()).toBe(0)
    expect(await show('[12345678901234567890,1.10,1e400]')).toBe(
      '[\n  12345678901234567890,\n  1.10,\n  1e400\n]',
    )
    expect(await show(Uint8Array.of(0x68, 0xff, 0xfe))).toMatch(/^000000 {2}68 ff fe +h··$/)
    const large = await show(
      JSON.stringify(Array.from({ length: 130_000 }, (_, at) => 100_000 + at)),
    )
    expect(large.length).toBeLessThan(20_000)
    await shows('889 KiB')
    await button('Show more').click()
    expect((await page.locator('pre.value').innerText()).length).toBeGreaterThan(large.length)
  })

  test('a download is a file that the command line sends again unchanged', async () => {
    await open('#/topics/notes/records')
    await button('Download').click()
    const [download] = await Promise.all([page.waitForEvent('download'), confirm('Download')])
    await shop.client.admin.createTopic('copies', { partitions: 1 })
    await dev.run(['produce', 'copies', '--input', 'jsonl', '--file', await download.path()])
    const contents = async (name: string) => {
      const all: string[] = []
      for await (const { value, key } of shop.client.stream(topic(name, { codec: 'bytes' }), {
        until: 'end',
      }))
        all.push(`${key} ${value && Buffer.from(value).toString('base64')}`)
      return all.sort()
    }
    expect(await contents('copies')).toHaveLength(6)
    expect(await contents('copies')).toEqual(await contents('notes'))
  })

  test('a user follows new records, and pauses', async () => {
    const send = (text: string) =>
      shop.client.producer().send(topic('copies', { codec: 'text' }), text)
    await open('#/topics/copies/records')
    await link('Live tail').click()
    await page.getByText('Live', { exact: true }).waitFor()
    await send('while live')
    await shows('while live')
    await button('Pause').click()
    await shows('Paused')
    await send('while paused')
    await button('Resume').click()
    await page.getByText('Live', { exact: true }).waitFor()
    await send('live again')
    await shows('live again')
    expect(await rows('Records').count()).toBe(2)
  })

  // The full tier runs only the tests above. The long tier runs all, because they share their cluster.
  if (!isLongTier) return

  test('a user shortens the retention of a topic, turns on compaction, adds partitions, and then deletes it', async () => {
    await open('#/topics/copies')
    await button('Change').click()
    await dialog().getByLabel('Retention', { exact: true }).fill('12h')
    await shows('This cannot be undone.', dialog())
    expect(await confirm('Save')).toBe('quorate topic alter copies --retention 12h')
    expect((await shop.client.admin.describeTopic('copies')).retentionMs).toBe(12 * 3_600_000)
    await button('Add partitions').click()
    await dialog().getByLabel('New number of partitions').fill('1')
    await shows('Enter a whole number above', dialog())
    await dialog().getByLabel('New number of partitions').fill('12')
    await expectAccessible('the dialog that adds partitions')
    expect(await confirm('Add partitions')).toBe('quorate topic alter copies --partitions 12')
    expect((await shop.client.admin.describeTopic('copies')).partitions).toBe(12)
    await button('Change').click()
    await dialog().getByLabel('Cleanup policy').selectOption('compact')
    await dialog().getByLabel('Min compaction lag').fill('1h')
    await shows('Compaction deletes every record that has a newer one', dialog())
    await shows('This cannot be undone.', dialog())
    expect(await confirm('Save')).toMatch(/ --cleanup-policy compact --min-compaction-lag 1h$/)
    await shows(/^compact$/, page.locator('main'))
    expect(await page.locator('main').getByText('ignored', { exact: true }).count()).toBe(2)
    expect((await shop.client.admin.describeTopic('copies')).cleanupPolicy).toBe('compact')
    await button('Delete').click()
    expect(await button('Delete', dialog()).isDisabled()).toBe(true)
    await dialog().getByRole('textbox').fill('copies')
    await shows('with 9 records', dialog())
    await confirm('Delete')
    await link('orders').waitFor()
    expect((await shop.client.admin.listTopics()).map((each) => each.topic)).not.toContain('copies')
  })

  test('a user finds the messages that keep failing, and replays them after a fix', async () => {
    await open('#/dead-letters')
    await link('shipping').click()
    await shows('3 dead letters, with 2 distinct errors')
    const failing = errorGroups().filter({ hasText: 'no such country: Atlantis' })
    await button('Inspect', rows('Dead letters').filter({ hasText: 'Atlantis' }))
      .first()
      .click()
    await shows('shop.ts', dialog())
    await shows(`Attempt 3 by ${hostname()}:${process.pid}`, dialog())
    await shows('"Atlantis"', dialog())
    await button('Replay', dialog()).click()
    await shows('This will replay 1 dead letter.')
    await page.keyboard.press('Escape')
    // A cluster below feature level 7 refuses `errorLine`, so the button selects the ids that are loaded.
    await page.route('**/dead-letters/replay', (route) =>
      'errorLine' in route.request().postDataJSON()
        ? route.fulfill({ status: 501, json: { error: { code: 'QUORATE_UNSUPPORTED' } } })
        : route.continue(),
    )
    await button('Replay', failing).click()
    await shows(/dlq replay shipping --id \S+ --id \S+$/, dialog())
    await shows('This will replay 2 dead letters.')
    await page.keyboard.press('Escape')
    await page.unroute('**/dead-letters/replay')
    shop.isShippingFixed = true
    await button('Replay', failing).click()
    await shows('This will replay 2 dead letters.')
    expect(await confirm('Replay')).toContain("--error-line 'Error: no such country: Atlantis'")
    await until('both are handled', () =>
      ['order-41', 'order-77'].every((id) => shop.handled.shipping.includes(id)),
    )
    await shows('1 dead letter, with')
    await page.getByRole('checkbox').check()
    await button('Drop 1 selected').click()
    await shows('This will drop 1 dead letter.')
    await page.keyboard.press('Escape')
    // A dead letter that arrives after the preview is not dropped unseen.
    await page.getByRole('checkbox').uncheck()
    await button('Drop all').click()
    await shows('This will drop 1 dead letter.')
    await shop.client.producer().send(orders, orderOf(lateOrder, ''))
    await until(
      'the late order has failed',
      async () => (await shop.client.admin.listDeadLetters('shipping')).length === 2,
    )
    await confirm('Drop')
    expect(
      (await shop.client.admin.listDeadLetters('shipping')).map(
        ({ value }) => JSON.parse(value!).id,
      ),
    ).toEqual([`order-${lateOrder}`])
  })

  test('a user applies the remedy for a message that blocks its key, and replays it later', async () => {
    await open('#/groups/analytics/in-flight')
    await rows('Messages in flight')
      .filter({ hasText: 'has no category' })
      .getByRole('link')
      .click()
    await shows(/failed attempts/)
    await shows('RangeError: the page /broken has no category')
    await open('#/')
    const finding = page.getByRole('listitem').filter({ hasText: 'poison-message' })
    await shows('A message keeps failing', finding)
    await button('Park the records', finding).click()
    await shows('This will park 1 record.')
    await confirm('Park the records')
    await until('the key is unblocked', () => shop.handled.analytics.includes('/cart'))
    await open('#/groups/analytics/parked')
    await shows('/broken', rows('Parked records'))
    await button('Replay all').click()
    await shows('This will replay 1 record.')
    await confirm('Replay')
    await link('In flight').click()
    await shows('has no category', rows('Messages in flight'))
  })

  test('a user moves a group back ten minutes, and it repeats only the newer records', async () => {
    const before = shop.handled.billing.length
    await open('#/groups/billing')
    await button('Pause').click()
    await confirm('Pause')
    await button('Resume').waitFor()
    await button('Reset').click()
    await shows(`receives ${newerCount} records again and skips 0 records`, dialog())
    expect(await confirm('Reset')).toBe('quorate group reset billing orders --to=-10m')
    await shows(`${newerCount}`, stat('Lag'))
    await button('Resume the group').click()
    await confirm('Resume the group')
    await until('the group has caught up', () => shop.handled.billing.length >= before + newerCount)
    const recent = Array.from({ length: newerCount }, (_, at) => orderOf(orderCounts.old + at).id)
    expect(shop.handled.billing.slice(before).sort()).toEqual(recent.sort())
  })

  test('a user cancels a delayed record', async () => {
    await open('#/delayed')
    await link('reminders').click()
    await button('Cancel', rows('Delayed records').filter({ hasText: 'cart-5' })).click()
    await confirm('Cancel the record')
    await shows('Showing the next 4 records')
    const left = await shop.client.admin.listDelayed('reminders')
    expect(left.map(({ key }) => key).sort()).toEqual(['cart-1', 'cart-17', 'cart-24', 'new-year'])
  })

  test('a user sets a timer, replaces it with a schedule, looks it up and cancels it', async () => {
    const timer = '<img src=x> a/b?c=d&e#f %20+größe'
    const pending = () => shop.client.admin.listDelayed('reminders', { timer })
    await shows('0 9 1 1 * in Europe/Berlin', rows('Delayed records'))
    await button('Set a timer or schedule').click()
    await dialog().getByLabel('Name').fill(timer)
    expect(await button('Set', dialog()).isDisabled()).toBe(true)
    await dialog().getByLabel('Delay').fill('2h')
    expect(await confirm('Set')).toContain(`produce reminders --timer '${timer}' --delay 2h`)
    expect(await pending()).toMatchObject([{ timer, value: '{"hello":"world"}' }])

    await button('Set a timer or schedule').click()
    await button('Schedule', dialog()).click()
    await dialog().getByLabel('Name').fill(timer)
    await dialog().getByLabel('Cron expression').fill('0 0 30 2 *')
    await button('Set', dialog()).click()
    await shows('never matches', dialog())
    await expectAccessible('the dialog for a schedule')
    await dialog().getByLabel('Repeat').selectOption('every')
    await dialog().getByLabel('Interval').fill('1s')
    expect(await confirm('Set')).toMatch(/' --every 1s$/)

    await page.getByLabel('Timer or schedule').fill(timer)
    await button('Look up').click()
    await shows('Showing the next 1 record')
    await page.reload()
    await shows(/Every 1s\s*Last tick/, rows('Delayed records'))
    await shows('<img src=x>', rows('Delayed records'))
    expect(await page.locator('main img').count()).toBe(0)
    const { id } = (await pending())[0]!
    await button('Cancel', rows('Delayed records')).click()
    expect(await confirm('Cancel it')).toBe(`quorate cancel ${id}`)
    await shows('No pending timer or schedule has this name')
    expect(await pending()).toEqual([])
  })

  test('a user pauses a schedule, runs it once and resumes it', async () => {
    const [jobs, timer] = [topic('jobs', { codec: 'text' }), '-<img src=x> größe']
    const producer = shop.client.producer()
    const ticks = async (value: string) =>
      (await valuesOf('jobs')).filter((each) => each === value).length
    await shop.client.admin.createTopic('jobs', { partitions: 1 })
    // These schedules fill the first page of the API's list.
    await Promise.all(
      Array.from({ length: 500 }, (_, index) =>
        producer.schedule(jobs, 'rare', { timer: `tenant-${index}`, every: '3650d' }),
      ),
    )
    await producer.schedule(jobs, 'poll', { timer, every: '1s' })
    await open('#/schedules')
    await shows('Showing 50 of 502')
    await page.getByLabel('Filter schedules').fill('GRÖ')
    await shows(/^1 schedule$/)
    expect(await page.locator('main img').count()).toBe(0)
    await button('Pause').click()
    expect(await confirm('Pause')).toBe(`quorate schedule pause -- jobs '${timer}'`)
    const before = await ticks('poll')
    // The ticks of this schedule show that the paused one would have ticked.
    await producer.schedule(jobs, 'clock', { timer: 'clock', every: '1s' })
    await link(timer).click()
    await shows('Paused', rows('Delayed records'))

    await open('#/schedules?state=paused')
    await button('Run now').click()
    await confirm('Run now')
    await until('the other schedule has ticked twice', async () => (await ticks('clock')) >= 2)
    expect(await ticks('poll')).toBe(before + 1)
    await button('Resume').click()
    await confirm('Resume')
    await shows('No schedule matches the filter')
    await until('the schedule ticks again', async () => (await ticks('poll')) > before + 1)
    for (const name of [timer, 'clock']) await producer.cancel(jobs, { timer: name })
  })

  test('a user fires a timer, which is then delivered and no longer pending', async () => {
    const jobs = topic('jobs', { codec: 'text' })
    const { id } = await shop.client.producer().send(jobs, 'over', { timer: 'trial', delay: '1h' })
    await open('#/topics/jobs/delayed?timer=trial')
    await button('Fire now').click()
    expect(await confirm('Fire now')).toBe(`quorate delayed fire jobs --id ${id}`)
    await shows('No pending timer or schedule has this name')
    expect((await valuesOf('jobs')).filter((value) => value === 'over')).toEqual(['over'])
  })

  test('a user decides an unanswered half message', async () => {
    await open('#/transactions?state=unanswered')
    await shows('Unanswered', rows('Transactions'))
    expect(await valuesOf('refunds')).toEqual([])
    await button('Commit').click()
    await confirm('Commit')
    await shows('No half message is unanswered')
    expect(await valuesOf('refunds')).toEqual(['{"order":"order-3"}'])
  })

  test('a user sees the age of the newest restore point', async () => {
    const body = { timeMs: Date.now() - 3 * 3_600_000 }
    await callOperation(shop.client.admin, { verb: 'backup-done', body })
    await open('#/cluster')
    await shows('The newest reported restore point is 3 h old.')
  })

  test('a user sees the zones, and the partitions that would not survive the loss of one', async () => {
    // The nodes of `quorate dev` have no zones, so the test adds them to the real status.
    const status = await shop.client.admin.clusterStatus()
    const nodes = status.nodes.map((node, at) => ({ ...node, zone: at < 2 ? 'east' : 'west' }))
    const risk = { topic: orders.name, partition: 1, zone: 'east', voters: 3, inZone: 2 }
    const zoneRisks = [{ ...risk, remedy: 'rebalance' }]
    const json = { ...status, nodes, zoneRisks, zoneRisksCount: 1 }
    await page.route('**/api/v1/cluster', (route) => route.fulfill({ json }))
    onTestFinished(() => page.unroute('**/api/v1/cluster'))
    await open('#/cluster')
    await shows('Some partitions would not survive the loss of a zone')
    expect(await rows('Zones').first().innerText()).toMatch(/east\s+n1, n2/)
    expect(await rows('Logs at risk').innerText()).toMatch(/east\s+2 of 3\s+Rebalance/)
    await expectAccessible('the zones')
    await button('Can the zone be stopped?').first().click()
    await shows('quorate cluster can-stop --zone east', dialog())
    await shows('there is no zone east', dialog())
    await page.keyboard.press('Escape')
  })

  test(
    'a user resets and deletes a Kafka group, and cannot pause it',
    needs('kafka-clients'),
    async () => {
      const [brokers, group] = [dev.file.nodes[0]!.kafka, '<b>my.app/1']
      await dev.run(['topic', 'create', 'visits', '--partitions', '1'])
      await writeTopic(brokers, 'visits', numbered('visit', 3))
      await drainGroup(brokers, group, 'visits')
      await open('#/groups')
      await link(group).click()
      await shows('This is a Kafka group.')
      await expectAccessible('a Kafka group')
      expect(await button('Pause').count()).toBe(0)
      await button('Reset').click()
      await shows('receives 3 records again', dialog())
      await confirm('Reset')
      expect(await drainGroup(brokers, group, 'visits')).toHaveLength(3)
      await button('Delete').click()
      await page.getByLabel('Type the name of the group to confirm').fill(group)
      await confirm('Delete')
      expect(await shop.client.admin.listGroups()).not.toContainEqual(
        expect.objectContaining({ group }),
      )
    },
  )

  test('a user sees which Kafka and NATS clients are connected', async () => {
    const [host, port] = dev.file.nodes[1]!.kafka!.split(':')
    const connection = await WireConnection.open({ host: host!, port: Number(port) })
    const software = { clientSoftwareName: '<b>library', clientSoftwareVersion: '1.2' }
    await connection.request('ApiVersions', software)
    await open('#/connections')
    await shows('NATS', rows('Connections'))
    await button('Kafka').click()
    await until(
      'only one connection is left',
      async () => (await rows('Connections').count()) === 1,
    )
    expect(await rows('Connections').innerText()).toMatch(
      /^n2\s+Kafka\s.*\stest\s+<b>library 1\.2\s/s,
    )
  })

  test('a user finds one dead letter among 10,000 by its key, and drops only that one', async () => {
    await failInvoices(shop.client)
    await open('#/groups/charging/dead-letters')
    await shows('10,000 dead letters, with 4 distinct errors')
    expect(await errorGroups().locator('b').allInnerTexts()).toEqual(['8,897', '1,000', '100', '3'])
    await page.getByLabel('Key').fill('invoice-17')
    await button('Search').click()
    await shows('1 dead letter, with 1 distinct error')
    await shows('{"invoice":17}', rows('Dead letters'))
    expect(await rows('Dead letters').count()).toBe(1)
    await button('Drop all matching').click()
    await shows('This will drop 1 dead letter.')
    expect(await confirm('Drop')).toBe('quorate dlq rm charging --key invoice-17')
    await shows('No dead letter matches')
  })

  test('a user filters dead letters by time and error, and replays exactly one group of errors', async () => {
    await open('#/groups/charging/dead-letters?untilMs=1000')
    await shows('No dead letter matches')
    await page.getByLabel('Failed before').fill('')
    await page.getByLabel('Failed since').fill('2020-01-01T00:00')
    await page.getByLabel('Error contains').fill('declined')
    await button('Search').click()
    await shows('1,100 dead letters, with 2 distinct errors')
    await button('Replay', errorGroups().last()).click()
    await shows('This will replay 100 dead letters.')
    expect(await confirm('Replay')).toContain(
      "--error-line 'TerminalError: card * was declined' --since 20",
    )
    await shows('1,000 dead letters, with 1 distinct error')
    const handled = new Set<number>()
    const consumer = await shop.client.consume(
      invoices,
      { group: 'charging' },
      ({ value }) => void handled.add(value.invoice),
    )
    await until('the replayed invoices are handled', () => handled.size >= 100)
    await consumer.close()
    expect(handled).toEqual(new Set(Array.from({ length: 100 }, (_, at) => 100 * at + 50)))
    const left = await shop.client.admin.deleteDeadLetters('charging', { dryRun: true })
    expect(left.count).toBe(invoiceCount - 101)
  })

  test('a user searches records for a text, stops the search and continues it', async () => {
    await storeDocuments(shop.client)
    // Requests for later pages get no answer, so the search cannot end before the click.
    const later = /documents\/records\?.*contains=.*after=/
    let unanswered = 0
    await page.route(later, () => {
      unanswered += 1
    })
    await open('#/topics/documents/records')
    await page.getByLabel('Text').fill('needle')
    await button('Search').click()
    await shows(/^Searching… Examined \d+ of 82 records/)
    await until('the second page is requested', () => unanswered > 0)
    await Promise.all([
      page.waitForEvent('requestfailed', (request) => later.test(request.url())),
      button('Stop').click(),
    ])
    await shows('The search has stopped.')
    await expectAccessible('a stopped search')
    expect([unanswered, await rows('Records').count()]).toEqual([1, 1])
    await page.unroute(later)
    await button('Continue').click()
    await shows('2 records among 82 records examined')
    await shows('the oldest', rows('Records').last())
    await shows('quorate consume documents --contains needle')
    expect(await dev.run(['consume', 'documents', '--contains', 'needle'])).toBe(
      'the oldest\nthe newest needle\n',
    )
  })

  test('the console of a node has no playground, shows a lost connection, and recovers by itself', async () => {
    const act = (action: string) =>
      fetch(`${dev.file.console}/api/playground/nodes/n3/${action}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
      })
    await open('#/topics', dev.file.nodes[2]!.http)
    expect(await page.getByRole('link', { name: 'Playground' }).count()).toBe(0)
    await act('kill')
    await shows('The connection to the node is lost')
    await shop.client.admin.createTopic('meanwhile', { partitions: 1, replicas: 1 })
    await act('restart')
    await link('meanwhile').waitFor()
    expect(await page.getByText('The connection to the node is lost').count()).toBe(0)
  })

  test('a monitor logs in, and can neither read a record nor change anything', async () => {
    await shop.close()
    for (const [user, role] of [
      ['ada', 'admin'],
      ['mona', 'monitor'],
    ] as const)
      await dev.run([
        'user',
        'add',
        user,
        '--role',
        role,
        '--out',
        join(dev.folder, `${user}.json`),
      ])
    await dev.run([
      'cluster',
      'lock',
      '--force',
      '--yes',
      '--credentials',
      join(dev.folder, 'ada.json'),
    ])
    // The open page notices the lock by itself.
    await shows('Log in to quorate')
    await expectAccessible('the login form')
    await page.getByLabel('User', { exact: true }).fill('mona')
    await page.getByLabel('Password', { exact: true }).fill('a wrong password')
    await button('Log in').click()
    await page.getByRole('alert').waitFor()
    await logIn('mona')
    await link('orders').click()
    await shows('billing', rows('Groups'))
    for (const name of ['Send a record', 'Change', 'Delete'])
      expect(await button(name).isDisabled(), name).toBe(true)
    const origin = dev.file.nodes[2]!.http
    for (const address of [
      'records',
      'records?contains=order',
      'records?start=live',
      'records/0/0',
      'delayed',
    ]) {
      await open(`#/topics/${orders.name}/${address}`, origin)
      await shows('You do not have permission to see this')
      expect(await page.locator('main').innerText()).not.toContain('totalCents')
    }
    // Errors may quote a record, so counting them needs the same right as reading it.
    const counting = `fetch('api/v1/groups/shipping/dead-letters?countErrors=true')`
    expect(await page.evaluate(`${counting}.then(({ status }) => status)`)).toBe(403)
    // The node refuses too, so the disabled buttons are not the only protection.
    const status = await page.evaluate(
      `fetch('api/v1/groups/billing/pause', { method: 'POST', headers: { 'content-type': 'application/json' } }).then(({ status }) => status)`,
    )
    expect(status).toBe(403)
    await button('Log out').click()
    await shows('Log in to quorate')
  })

  test('an administrator learns why a user may not read a topic, and grants the right', async () => {
    await logIn('ada')
    await page.getByRole('link', { name: 'Users' }).click()
    await link('mona').click()
    await page.getByLabel('May mona').selectOption('consume')
    await page.getByLabel('Name').fill('orders')
    await shows('No. The user lacks the grant “consume orders”.')
    await expectAccessible('a user')
    await button('Grant a right').click()
    await dialog().getByLabel('Right', { exact: true }).selectOption('consume')
    await dialog().getByLabel('On', { exact: true }).fill('orders')
    expect(await confirm('Grant')).toBe('quorate user grant mona --consume orders')
    await shows('Yes, because of the grant “consume orders”.')
  })

  test('an administrator finds the user that sends most, and slows it down', async () => {
    const file = join(dev.folder, 'bulk.json')
    const asAdmin = ['--credentials', join(dev.folder, 'ada.json')]
    await dev.run(['user', 'add', 'bulk', '--produce', 'meanwhile', '--out', file, ...asAdmin])
    const send = () => dev.run(['produce', 'meanwhile', '--credentials', file], 'x'.repeat(50_000))
    await send()
    await page.getByRole('link', { name: 'Users' }).first().click()
    await shows('bulk', rows('Busiest users').first())
    await expectAccessible('the busiest users')
    await link('bulk').click()
    await button('Change the quota').click()
    await dialog().getByLabel('Produce rate').fill('2KB/s')
    expect(await button('Change', dialog()).isDisabled()).toBe(true)
    await dialog().getByLabel('Produce rate').fill('2KiB/s')
    expect(await confirm('Change')).toBe('quorate user quota bulk --produce-rate 2KiB/s')
    await shows('2KiB/s', rows('Quota'))
    await send()
    await shows('produce rate', rows('Current use'))
    expect(await dev.run(['user', 'top', ...asAdmin])).toMatch(/^bulk .*\(throttled\)/m)
    const described = await dev.run(['user', 'quota', 'bulk', '--max-connections', '5', ...asAdmin])
    expect(described).toContain('  --produce-rate 2KiB/s\n  --max-connections 5\n')
  })

  test('a user lists timers only with the right consume, and changes them only with produce', async () => {
    const asAdmin = ['--credentials', join(dev.folder, 'ada.json')]
    await dev.run(['user', 'grant', 'mona', '--produce', 'reminders', ...asAdmin])
    await button('Log out').click()
    await logIn('mona')
    const origin = dev.file.nodes[2]!.http
    const statusOf = (path: string, body: object) => {
      const headers = { 'content-type': 'application/json' }
      const request = JSON.stringify({ method: 'POST', headers, body: JSON.stringify(body) })
      return page.evaluate(
        `fetch('api/v1/topics/${path}', ${request}).then(({ status }) => status)`,
      )
    }
    await open('#/topics/orders/delayed?timer=cart-17', origin)
    await shows('No pending timer or schedule has this name')
    for (const name of ['Send a record', 'Set a timer or schedule', 'Cancel by name'])
      await until(`${name} is disabled`, () => button(name).isDisabled())
    expect(await statusOf('orders/records', { value: '1', timer: 'a', every: '1h' })).toBe(403)
    expect(await statusOf('orders/delayed/cancel', { timer: 'a' })).toBe(403)

    await open('#/topics/reminders/delayed?timer=cart-17', origin)
    await shows('You do not have permission to see this')
    await button('Cancel by name').click()
    await confirm('Cancel it')
    await shows('Cancelled cart-17.')

    await open('#/schedules', origin)
    for (const name of ['Run now', 'Pause'])
      await until(`${name} is disabled`, () => button(name, rows('Schedules').first()).isDisabled())
    expect(await statusOf('jobs/schedules/pause', { timer: 'tenant-0' })).toBe(403)
    await page.getByLabel('Filter schedules').fill('reminders')
    await button('Pause', rows('Schedules').filter({ hasText: 'new-year' })).click()
    await confirm('Pause')
    await shows('Paused', rows('Schedules'))
  })
})
