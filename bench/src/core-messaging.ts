// Compares NATS core messaging in a quorate cluster and in a cluster of stock servers: message
// loss, queue group balance, and the duration of a burst. The two take turns for each scenario.
import {
  type Burst,
  burst,
  type Counted,
  drains,
  fives,
  fresh,
  PlannedCluster,
  replacements,
  type Servers,
  shares,
  startNats,
} from '@quorate/cluster-tests'
import type { Outcome } from './report.ts'

type Played = Counted | Burst | readonly number[]

const scenarios: Readonly<Record<string, (servers: Servers) => Promise<Played>>> = {
  '60,000 × 1 KiB to another node': (servers) => burst(servers, 60_000, 1024),
  '10,000 × 16 KiB to another node': (servers) => burst(servers, 10_000, 16_384),
  '100,000 × 128 B to another node': (servers) => burst(servers, 100_000, 128),
  'one queue member on each node': (servers) => shares(servers, 3_000),
  'a worker drains, 40 times': (servers) => drains(servers, 40, 700),
  'a worker takes 5 of 40, 50 times': (servers) => fives(servers, 50, 40),
  'a service is replaced, 25 times': (servers) => replacements(servers, 25),
  'a request right after the PONG': (servers) => fresh(servers, 200),
}

export async function coreMessaging(): Promise<Outcome> {
  const ours = await PlannedCluster.start()
  const stock = await startNats()
  try {
    const sides = {
      stock: stock.addresses as unknown as Servers,
      quorate: ours.nodes.map(({ address }) => address) as unknown as Servers,
    }
    const runs: { name: string; stock: Played; quorate: Played }[] = []
    for (const [name, play] of Object.entries(scenarios)) {
      const run = { name, stock: await play(sides.stock), quorate: await play(sides.quorate) }
      process.stderr.write(`${name}: ${cellOf(run.stock)}; quorate ${cellOf(run.quorate)}\n`)
      runs.push(run)
    }
    const rows = runs.map((run) => [run.name, cellOf(run.stock), cellOf(run.quorate)])
    const title = 'Core messaging between three nodes, stock clients'
    return { tables: [{ title, columns: ['', 'stock servers', 'quorate'], rows }], raw: { runs } }
  } finally {
    await Promise.all([ours.stop(), stock.stop()])
  }
}

function cellOf(played: Played): string {
  if (!('sent' in played)) return played.join(' / ')
  const lost = `${played.lost} of ${played.sent} lost`
  return 'durationMs' in played ? `${lost}, ${played.durationMs} ms` : lost
}
