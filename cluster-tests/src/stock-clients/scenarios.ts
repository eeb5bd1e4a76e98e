// What people do with NATS core messaging between the nodes of a cluster, played by stock clients against
// any three servers, ours or stock ones. Each scenario counts what was lost, refused or shared unevenly;
// what is right is decided by who runs it.
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { waitUntil } from 'quorate/laboratory'
import { StockClient } from './stock-client.ts'

/** `host:port` of three servers of one cluster. */
export type ServerAddresses = readonly [string, string, string]

export interface LossCount {
  readonly sent: number
  /** Messages that never came, or requests that failed. */
  readonly lost: number
}

/** A subscriber that receives nothing for this long is assumed to be finished. */
const silentMs = 3_000

/** One program with a connection to each server: `a`, `b` and `c`. */
async function withClient<Result>(
  servers: ServerAddresses,
  play: (client: StockClient) => Promise<Result>,
): Promise<Result> {
  const client = StockClient.start('javascript')
  try {
    for (const [index, name] of ['a', 'b', 'c'].entries()) {
      await client.connect(name, [servers[index]!])
    }
    return await play(client)
  } finally {
    await client.stop()
  }
}

/** Waits until all messages have arrived or no more come. Returns the count per subscription. */
async function settled(
  client: StockClient,
  subscriptions: readonly string[],
  expected: number,
): Promise<number[]> {
  let counts: number[] = []
  let total = -1
  let changedMs = Date.now()
  await waitUntil(
    'messages have come in',
    async () => {
      const received = await Promise.all(subscriptions.map((name) => client.received(name)))
      counts = received.map(({ length }) => length)
      const now = sum(counts)
      if (now !== total) changedMs = Date.now()
      total = now
      return now >= expected || Date.now() - changedMs > silentMs
    },
    { timeoutMs: 60_000 },
  )
  return counts
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}

export interface Burst extends LossCount {
  /** From the first message published to the last that came. */
  readonly durationMs: number
}

/** Publishes as fast as possible on one server to a subscriber on another. */
export function burst(servers: ServerAddresses, count: number, bytes: number): Promise<Burst> {
  return withClient(servers, async (subscriber) => {
    await subscriber.subscribe('b', 'burst', 'burst')
    return await withClient(servers, async (publisher) => {
      const fromMs = Date.now()
      await publisher.publish('a', 'burst', { count, bytes })
      const [arrived = 0] = await settled(subscriber, ['burst'], count)
      return { sent: count, lost: count - arrived, durationMs: Date.now() - fromMs }
    })
  })
}

/** Messages for each of three members of a queue group, one at each server. */
export function shares(servers: ServerAddresses, count: number): Promise<readonly number[]> {
  return withClient(servers, async (client) => {
    for (const name of ['a', 'b', 'c']) {
      await client.subscribe(name, name, 'jobs', { queue: 'workers' })
    }
    await client.publish('a', 'jobs', { count })
    return await settled(client, ['a', 'b', 'c'], count)
  })
}

/** Workers at one server drain again and again while one at another stays. */
export function drains(
  servers: ServerAddresses,
  rounds: number,
  perRound: number,
): Promise<LossCount> {
  return leavingWorkers(servers, rounds, perRound, 0, (client, worker) =>
    client.drainSubscription(worker),
  )
}

/** Workers that ask for five messages each, in bursts of more. */
export function fives(
  servers: ServerAddresses,
  rounds: number,
  perRound: number,
): Promise<LossCount> {
  return leavingWorkers(servers, rounds, perRound, 5, async () => {})
}

function leavingWorkers(
  servers: ServerAddresses,
  rounds: number,
  perRound: number,
  max: number,
  leave: (client: StockClient, worker: string) => Promise<void>,
): Promise<LossCount> {
  return withClient(servers, async (client) => {
    const queue = 'workers'
    await client.subscribe('c', 'stays', 'jobs', { queue })
    const workers = ['stays']
    for (let round = 0; round < rounds; round += 1) {
      const worker = `leaves-${round}`
      await client.subscribe('b', worker, 'jobs', { queue, max })
      const published = client.publish('a', 'jobs', { from: round * perRound, count: perRound })
      await Promise.all([published, leave(client, worker)])
      workers.push(worker)
    }
    const sent = rounds * perRound
    return { sent, lost: sent - sum(await settled(client, workers, sent)) }
  })
}

/** Repeatedly replaces a service under load, starting the new one before stopping the old. */
export function replacements(servers: ServerAddresses, rounds: number): Promise<LossCount> {
  return withClient(servers, async (services) => {
    const options = { queue: 'service', respond: true }
    await services.subscribe('b', 'service-0', 'ask', options)
    return await withClient(servers, async (asker) => {
      let running = true
      let sent = 0
      let lost = 0
      const asking = async (): Promise<void> => {
        while (running) {
          const told = { count: 40, parallel: 4, timeoutMs: 5_000 }
          const { answered } = await asker.request('a', 'ask', told)
          sent += told.count
          lost += told.count - answered
        }
      }
      const asked = asking()
      for (let round = 1; round <= rounds; round += 1) {
        await services.subscribe(round % 2 === 0 ? 'b' : 'c', `service-${round}`, 'ask', options)
        await services.drainSubscription(`service-${round - 1}`)
      }
      running = false
      await asked
      return { sent, lost }
    })
  })
}

/** Requests at one server right after a responder at another was told that its subscription stands. */
export async function fresh([first, second]: ServerAddresses, count: number): Promise<LossCount> {
  const connections: NatsConnection[] = []
  try {
    for (const server of [first, second]) connections.push(await connect({ servers: server }))
    const [responder, asker] = connections
    let lost = 0
    for (let number = 0; number < count; number += 1) {
      const subject = `fresh.${number}`
      responder!.subscribe(subject, { callback: (_error, message) => void message.respond() })
      await responder!.flush()
      await asker!.request(subject, '', { timeout: 2_000 }).catch(() => {
        lost += 1
      })
    }
    return { sent: count, lost }
  } finally {
    await Promise.all(connections.map((connection) => connection.close()))
  }
}
