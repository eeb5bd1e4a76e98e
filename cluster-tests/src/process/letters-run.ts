// Tests dead letters with real processes. Every hundredth record fails permanently while nodes are
// killed. The handler is then fixed, and the dead letters are replayed under more kills.
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, type Message, topic } from '@quorate/client'
import { PlannedCluster } from 'quorate/laboratory'
import { untilSettled } from './workers.ts'

export interface LettersResult {
  readonly records: number
  readonly kills: number
  readonly copies: number
  /** Calls of the fixed handler. A failover repeats the calls whose ack was lost. */
  readonly replayedCalls: number
  readonly problems: readonly string[]
}

const parcels = topic<number>('parcels', { key: (number) => `k${number % 997}` })
const group = 'shipping'
const timeout = 120_000
const isPoison = (number: number): boolean => number % 100 === 0

/** `rounds` is the number of sending rounds, each with a kill. The replay has one more kill. */
export async function runLetters(records: number, rounds: number): Promise<LettersResult> {
  const cluster = await PlannedCluster.start()
  try {
    return await new LettersRun(cluster, await cluster.connect()).run(records, rounds)
  } finally {
    await cluster.stop()
  }
}

class LettersRun {
  readonly #cluster: PlannedCluster
  readonly #client: Client
  readonly #handled = new Set<number>()
  /** The ids of the records that will fail, as returned by `send`. */
  readonly #poison: string[] = []
  readonly #replayed: string[] = []
  readonly #problems: string[] = []
  #isMended = false
  #deaths = 0

  constructor(cluster: PlannedCluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
  }

  async run(records: number, rounds: number): Promise<LettersResult> {
    const { admin } = this.#client
    await admin.createTopic(parcels, { partitions: 6 })
    const options = { group, retry: { attempts: 3, backoff: 10 }, onError: () => {} }
    await using _consumer = await this.#client.consume(parcels, options, (each) =>
      this.#handle(each),
    )
    const { nodes } = this.#cluster
    const share = Math.ceil(records / rounds)
    for (let round = 0; round < rounds; round += 1) {
      const deaths = Math.floor(((round + 0.25) * share) / 100)
      const sent = this.#send(round * share, Math.min(records, (round + 1) * share))
      await Promise.all([
        sent,
        this.#kill(nodes[round % nodes.length]!.id, () => this.#deaths >= deaths),
      ])
    }
    await untilSettled(this.#client, group, timeout)
    const listed = await admin.listDeadLetters(group, { limit: records, timeout })
    this.#compare(
      'the list',
      listed.map(({ id }) => id),
    )
    const { leader } = (await admin.describeTopic(`$dlq.${group}`)).partitionStates[0]!
    this.#isMended = true
    const replayed = admin.replayDeadLetters(group, { timeout })
    await Promise.all([
      replayed,
      this.#kill(leader ?? nodes[0]!.id, () => this.#replayed.length > 0),
    ])
    await untilSettled(this.#client, group, timeout)
    const copies = await this.#copies()
    this.#compare('$dlq', copies)
    this.#compare('the replay', [...new Set(this.#replayed)])
    const left = await admin.listDeadLetters(group, { timeout })
    const problems = this.#problems
    if (left.length > 0) problems.push(`${left[0]!.id} is still dead`)
    if (this.#handled.size !== records) problems.push(`only ${this.#handled.size} were handled`)
    const replayedCalls = this.#replayed.length
    return { records, kills: rounds + 1, copies: copies.length, replayedCalls, problems }
  }

  async #handle({ id, value, attempt }: Message<number>): Promise<void> {
    if (isPoison(value) && !this.#isMended) {
      if (attempt === 3) this.#deaths += 1
      throw new Error(`no such country: ${value}`)
    }
    if (isPoison(value)) {
      this.#replayed.push(id)
      // Slow the replay down, so that a kill happens during it.
      await sleep(20)
    }
    this.#handled.add(value)
  }

  async #send(from: number, to: number): Promise<void> {
    await using producer = this.#client.producer()
    const sends = Array.from({ length: to - from }, async (_none, at) => {
      const { partition, offset } = await producer.send(parcels, from + at)
      if (isPoison(from + at)) this.#poison.push(`parcels/${partition}/${offset}`)
    })
    await Promise.all(sends)
  }

  async #kill(id: string, isDue: () => boolean): Promise<void> {
    await this.#cluster.waitUntil('a kill is due', isDue, { timeoutMs: timeout, everyMs: 2 })
    await this.#cluster.nodes.find((node) => node.id === id)!.kill()
    await this.#cluster.restart(id)
  }

  async #copies(): Promise<string[]> {
    const ids: string[] = []
    const all = this.#client.stream(topic(`$dlq.${group}`), { from: 'earliest', until: 'end' })
    for await (const { headers } of all) ids.push(headers['q-dead-id']!)
    return ids
  }

  #compare(where: string, ids: readonly string[]): void {
    const wanted = new Set(this.#poison)
    const odd = ids.filter((id) => !wanted.delete(id))
    if (odd.length > 0) this.#problems.push(`${where} has ${odd.length} too many, first ${odd[0]}`)
    if (wanted.size > 0)
      this.#problems.push(`${where} lacks ${wanted.size}, first ${[...wanted][0]}`)
  }
}
