// Follows "Change a node's address" in docs/operating/cluster.md with a secure cluster.
import { topic } from '@quorate/client'
import { waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { block } from '../../support/page-blocks.ts'
import { type RunbookMachine, RunbookSite, recordsOf } from '../../support/runbook-site.ts'

const orders = topic<string>('orders')

test('nodes keep their records when they move one at a time, and when all move at once', {
  timeout: 180_000,
}, async () => {
  const site = new RunbookSite()
  const { desk, machines } = site
  await site.install()
  const client = await site.connect()
  await client.admin.createTopic(orders, { partitions: 1 })

  /** Node n1 is at 10.0.0.11 after its first move, and at 10.0.0.21 after the second. */
  const hostOf = ({ node }: RunbookMachine, move: number) => `10.0.0.${move}${node.slice(1)}`
  const prepare = async (machine: RunbookMachine, move: number) => {
    desk.copyTo(machine, 'plan.json')
    await machine.paste(block('docs/operating/cluster.md', 'cert issue'), '', (line) =>
      line.replace('10.0.0.11', hostOf(machine, move)).replace('n1', machine.node),
    )
    await machine.stop('SIGTERM')
  }
  const start = (machine: RunbookMachine, move: number, flags = '') => {
    const host = hostOf(machine, move)
    return machine.start(
      `quorate server start --data /var/lib/quorate/${machine.node} --listen ${host}:4222 --http ${host}:8222 ${flags}`,
    )
  }
  const untilShown = (machine: RunbookMachine, move: number) => {
    const address = `${hostOf(machine, move)}:4222`
    const isShown = async () => {
      const { stdout } = await desk.paste(`quorate cluster status --check --server ${address}`)
      return stdout.includes(address.replace('10.0.0', site.subnet))
    }
    return waitUntil(`the status shows ${address}`, isShown, { timeoutMs: 60_000, everyMs: 250 })
  }

  for (const machine of machines) {
    await prepare(machine, 1)
    await start(machine, 1)
    await untilShown(machine, 1)
    await client.producer().send(orders, machine.node)
  }
  expect(await recordsOf(client, orders)).toEqual(['n1', 'n2', 'n3'])
  await client.close()

  await Promise.all(machines.map((machine) => prepare(machine, 2)))
  await Promise.all(
    machines.map((machine) => {
      const others = machines.filter((other) => other !== machine)
      const peers = others.map((other) => `--peer ${other.node}=${hostOf(other, 2)}:4222`)
      return start(machine, 2, peers.join(' '))
    }),
  )
  for (const machine of machines) await untilShown(machine, 2)
  await Promise.all(machines.map((machine) => machine.stop('SIGTERM')))
  await Promise.all(machines.map((machine) => start(machine, 2)))
  await untilShown(machines[0], 2)
  const { stdout } = await desk.paste(
    'quorate consume orders --from earliest --max 3 --server 10.0.0.21:4222',
  )
  expect(stdout.match(/n\d/g)).toEqual(['n1', 'n2', 'n3'])
})
