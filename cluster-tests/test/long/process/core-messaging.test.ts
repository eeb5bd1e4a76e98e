// Core messaging between nodes as stock clients see it: nothing is lost while nobody fails, however
// fast it comes and however workers come and go.
import { connect } from '@nats-io/transport-node'
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, test } from 'vitest'
import {
  burst,
  drains,
  fives,
  fresh,
  replacements,
  type ServerAddresses,
  shares,
} from '../../../src/stock-clients/scenarios.ts'
import { longElectionTimeouts } from '../../process/support.ts'

let cluster: PlannedCluster
let servers: ServerAddresses

beforeAll(async () => {
  cluster = await PlannedCluster.start({
    arguments: ['--auto-create-topics', ...longElectionTimeouts],
  })
  servers = cluster.nodes.map(({ address }) => address) as unknown as ServerAddresses
})
afterAll(() => cluster.stop())

test('bursts reach a subscriber on another node whole, and requests beside them are answered', async () => {
  const producer = await connect({ servers: servers[0] })
  let running = true
  const refused: unknown[] = []
  const produce = async (): Promise<void> => {
    while (running) {
      const reply = await producer.request('$Q.1.produce.beside', 'x', { timeout: 10_000 })
      const { error } = reply.json<{ error?: unknown }>()
      if (error !== undefined) refused.push(error)
    }
  }
  const producing = produce()
  try {
    for (const [count, bytes] of [
      [60_000, 1024],
      [10_000, 16_384],
      [100_000, 128],
    ] as const) {
      expect(await burst(servers, count, bytes)).toMatchObject({ sent: count, lost: 0 })
    }
  } finally {
    running = false
    await producing
    await producer.close()
  }
  expect(refused).toEqual([])
})

test('a queue group shares its messages evenly between nodes', async () => {
  const counts = await shares(servers, 3_000)
  expect(counts.reduce((total, count) => total + count)).toBe(3_000)
  // 1,000 each; the usual spread is 26.
  for (const count of counts) expect(Math.abs(count - 1_000)).toBeLessThan(160)
})

test('nothing is lost when workers drain, have enough, or are replaced on another node', async () => {
  expect(await drains(servers, 10, 500)).toEqual({ sent: 5_000, lost: 0 })
  expect(await fives(servers, 20, 40)).toEqual({ sent: 800, lost: 0 })
  expect(await replacements(servers, 10)).toMatchObject({ lost: 0 })
})

test('a request right after the PONG finds a responder on another node', async () => {
  expect(await fresh(servers, 100)).toEqual({ sent: 100, lost: 0 })
})
