// Half messages whose work does nothing, beside plain `send` with records of the same size and as many
// calls open, in turns on one cluster.
import { type Client, topic } from '@quorate/client'
import { PlannedCluster } from '@quorate/cluster-tests'
import { ProfiledCluster } from './profile.ts'
import type { Outcome } from './report.ts'
import { median, rounded, thousands } from './statistics.ts'
import { whileNodesRun } from './while-nodes-run.ts'

export interface HalfMessagesOptions {
  readonly rounds: number
  readonly seconds: number
  readonly profile: boolean
}

interface Round {
  readonly plain: number
  readonly half: number
}

const target = topic('halves', { codec: 'bytes' })
const value = new Uint8Array(1024).fill(0x78)
const open = 2000

export async function halfMessages(options: HalfMessagesOptions): Promise<Outcome> {
  const profiled = options.profile ? await ProfiledCluster.start() : undefined
  await using cluster = profiled?.cluster ?? (await PlannedCluster.start())
  const client = await cluster.connect()
  await client.admin.createTopic(target)
  const rounds = await whileNodesRun(cluster, () => inTurns(client, options))
  await profiled?.finish(client, target.name)
  const table = {
    title: `Records of 1 KiB, ${thousands(open)} calls open`,
    columns: ['half messages/s', 'send/s', 'ratio'],
    rows: [
      [
        thousands(median(rounds.map(({ half }) => half))),
        thousands(median(rounds.map(({ plain }) => plain))),
        rounded(median(rounds.map(({ half, plain }) => half / plain))),
      ],
    ],
    note: 'Medians over the rounds, after one to warm up; 6 partitions, 3 replicas.',
  }
  return { tables: [table], raw: { rounds } }
}

async function inTurns(client: Client, { rounds, seconds }: HalfMessagesOptions): Promise<Round[]> {
  await using producer = client.producer()
  await using halves = await client.halfMessages(target, {
    producerGroup: 'bench',
    check: () => 'unknown',
  })
  const work = (): void => {}
  const results: Round[] = []
  for (let round = 0; round <= rounds; round += 1) {
    const plain = await perSecond(seconds, () => producer.send(target, value))
    const half = await perSecond(seconds, () => halves.send(value, work))
    process.stderr.write(`${round}. send ${thousands(plain)}, half messages ${thousands(half)}\n`)
    if (round > 0) results.push({ plain, half })
  }
  const { length } = await client.admin.listTransactions()
  if (length > 0) throw new Error(`${length} half messages were counted and are not decided`)
  return results
}

async function perSecond(seconds: number, call: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  let count = 0
  const oneAfterTheOther = async (): Promise<void> => {
    for (; performance.now() - startMs < seconds * 1000; count += 1) await call()
  }
  await Promise.all(Array.from({ length: open }, oneAfterTheOther))
  return (1000 * count) / (performance.now() - startMs)
}
