// Two of three nodes of a secure cluster lose their disks, and an operator formats them from the unchanged cluster plan.
// The test then follows "A node is out of date" in docs/operating/disasters.md. Guarantee 80.
import { topic } from '@quorate/client'
import { waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import {
  backups,
  disasters,
  type RunbookMachine,
  RunbookSite,
  recordsOf,
} from '../../support/runbook-site.ts'

const orders = topic<string>('orders')
const values = ['first', 'second', 'third']
const runbook = '"A node is out of date" in docs/operating/disasters.md'
const waiting = { timeoutMs: 60_000, everyMs: 250 }

async function readiness({ address }: RunbookMachine): Promise<{ status: number; text: string }> {
  const response = await fetch(`http://${address.replace(':4222', ':8222')}/readyz`)
  return { status: response.status, text: await response.text() }
}

test('two nodes that are formatted again stop when they meet the survivor, whose records are then recovered', {
  timeout: 240_000,
}, async () => {
  const site = new RunbookSite()
  const { desk } = site
  const [survivor, ...pair] = site.machines
  await site.install()
  await desk.paste(backups('user add'))
  {
    await using client = await site.connect()
    await client.admin.createTopic(orders, { partitions: 1 })
    for (const value of values) await client.producer().send(orders, value)
  }
  await waitUntil('n1 has caught up', () => desk.paste('quorate cluster status --check'), waiting)
  await Promise.all(pair.map((machine) => machine.loseDisk()))

  const format = 'quorate server format --plan plan.json --node n2 --data /var/lib/quorate/n2'
  desk.copyTo(pair[0], 'plan.json')
  const refused = await pair[0].run(format)
  expect(refused.exitCode).not.toBe(0)
  expect(refused.stderr).toMatch(/^QUORATE_NODE_EXISTS: .*n2 has run before.*data is on n1\n/)
  expect(refused.stderr).toContain(runbook)
  expect(pair[0].hasData).toBe(false)

  // Nobody can object while the survivor is down.
  await survivor.stop('SIGKILL')
  await Promise.all(pair.map((machine) => machine.setUp()))
  await Promise.all(pair.map((machine) => machine.untilReady()))
  const onPair = `--plan plan.json --server ${pair[0].address}`
  await desk.paste(`quorate topic create later --replicas 1 ${onPair}`)

  await survivor.start()
  for (const machine of pair) {
    const isFenced = async () => (await readiness(machine)).text.includes('up-to-date')
    await waitUntil(`${machine.node} stops serving`, isFenced, waiting)
    expect((await readiness(machine)).status).toBe(503)
  }
  for (const { address } of site.machines) {
    const status = await desk.run(
      `quorate cluster status --check --plan plan.json --server ${address}`,
    )
    expect(status.exitCode, status.stderr).toBe(1)
    expect(status.stdout).toMatch(/n1 has the data.*there are two histories/)
    expect(status.stdout).toContain(runbook)
    expect(status.stdout).not.toContain('does not answer')
  }
  expect(survivor.journal).toContain('n1 has the data')
  expect(survivor.journal).not.toContain('replace-node')

  for (const machine of site.machines) await machine.paste(disasters('systemctl disable'))
  await pair[0].paste('quorate backup create /backups/later --data /var/lib/quorate/n2 --partial')
  await survivor.paste(disasters('backup create'))
  survivor.copyTo(desk, '/backups/prod')
  await site.restore('--yes')
  expect(await recordsOf(await site.connect(), orders)).toEqual(values)
})
