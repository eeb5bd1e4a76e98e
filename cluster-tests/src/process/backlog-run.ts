// A backlog with real processes: one group forwards all of it, another parks and replays all of it, while
// nodes are killed and the calls are broken off and made again.
import { type Client, type SelectionOptions, type Topic, topic } from '@quorate/client'
import { PlannedCluster } from 'quorate/laboratory'
import { describeWithLag, untilSettled } from './workers.ts'

export interface BacklogResult {
  readonly records: number
  readonly kills: number
  readonly seconds: Readonly<Record<string, number>>
  readonly problems: readonly string[]
}

const keys = 997
const topicOf = (name: string): Topic<number> =>
  topic<number>(name, { key: (number) => `k${number % keys}` })
const [parcels, late, handled] = [topicOf('parcels'), topicOf('late'), topicOf('handled')]
const timeout = 600_000
/** Every record has this header, so that a selector on it makes the leaders read them all. */
const headers = { kind: 'parcel' }

/** `rounds`: kills in each of forward, park and replay. */
export async function runBacklog(records: number, rounds: number): Promise<BacklogResult> {
  await using cluster = await PlannedCluster.start()
  return await new BacklogRun(cluster, await cluster.connect(), records, rounds).run()
}

class BacklogRun {
  readonly #cluster: PlannedCluster
  readonly #client: Client
  readonly #records: number
  readonly #rounds: number
  readonly #problems: string[] = []
  readonly #seconds: Record<string, number> = {}
  #kills = 0

  constructor(cluster: PlannedCluster, client: Client, records: number, rounds: number) {
    this.#cluster = cluster
    this.#client = client
    this.#records = records
    this.#rounds = rounds
  }

  async run(): Promise<BacklogResult> {
    const client = this.#client
    const { admin } = client
    await admin.createTopic(parcels, { partitions: 6 })
    await admin.createTopic(late, { partitions: 4 })
    await admin.createTopic(handled, { partitions: 3 })
    for (const group of ['audit', 'shipping'])
      await (await client.consume(parcels, { group }, () => {})).close()
    await this.#send()
    await this.#underKills('forward', (options) =>
      admin.forwardGroup('audit', { ...options, to: late }),
    )
    await this.#expect('audit', { lag: 0, parked: 0 })
    await this.#compare(late)
    await this.#underKills('park', (options) => admin.parkGroup('shipping', options))
    await this.#expect('shipping', { lag: 0, parked: this.#records })
    // A handler may run twice after a failover, but its sends appear once per settlement.
    await using _consumer = await client.consume(
      parcels,
      { group: 'shipping', batch: 500, onError: () => {} },
      (messages) => {
        for (const { send, value } of messages) send(handled, value, { headers })
      },
    )
    const rate = `${Math.ceil(this.#records / (5 * this.#rounds))}/s` as const
    await this.#underKills('replay', (options) =>
      admin.replayParked('shipping', { ...options, rate }),
    )
    await untilSettled(client, 'shipping', timeout)
    await this.#expect('shipping', { lag: 0, parked: 0 })
    await this.#compare(handled)
    return {
      records: this.#records,
      kills: this.#kills,
      seconds: this.#seconds,
      problems: this.#problems,
    }
  }

  async #send(): Promise<void> {
    await using producer = this.#client.producer()
    for (let first = 0; first < this.#records; first += 2000) {
      const length = Math.min(2000, this.#records - first)
      await Promise.all(
        Array.from({ length }, (_none, at) => producer.send(parcels, first + at, { headers })),
      )
    }
  }

  /**
   * Repeats `call`, killing a node and aborting the call, at once or later, in all but the last.
   */
  async #underKills(
    name: string,
    call: (options: SelectionOptions) => Promise<unknown>,
  ): Promise<void> {
    const startMs = performance.now()
    const share = this.#records / (4 * this.#rounds)
    for (let round = 0; round < this.#rounds; round += 1) {
      const { nodes } = this.#cluster
      const node = nodes[this.#kills % nodes.length]!
      const end = new AbortController()
      let killed: Promise<unknown> | undefined
      const onProgress = ({ count }: { readonly count: number }): void => {
        if (count >= share) killed ??= node.kill()
        if (count >= (round % 2 === 0 ? 2 * share : share)) end.abort()
      }
      await call({ headers, onProgress, signal: end.signal }).catch((error: unknown) => {
        if (!end.signal.aborted) throw error
      })
      if (killed === undefined) break
      await killed
      this.#kills += 1
      await this.#cluster.restart(node.id)
    }
    await call({ headers })
    this.#seconds[name] = Math.round((performance.now() - startMs) / 1000)
  }

  async #expect(group: string, wanted: { lag: number; parked: number }): Promise<void> {
    const { lag, parked } = await describeWithLag(this.#client, group, 30_000)
    if (lag !== wanted.lag || parked !== wanted.parked)
      this.#problems.push(`${group} has a lag of ${lag}, and ${parked} parked`)
  }

  /** Each key has to have each of its numbers, one after the other. */
  async #compare(target: Topic<number>): Promise<void> {
    const next = Array.from({ length: keys }, (_none, key) => key)
    const odd: string[] = []
    for await (const record of this.#client.stream(target, { from: 'earliest', until: 'end' })) {
      const { value } = record
      if (value !== next[value % keys]) odd.push(`${value} in place of ${next[value % keys]}`)
      if (record.headers['kind'] !== headers.kind) odd.push(`${value} without its header`)
      next[value % keys] = value + keys
    }
    odd.push(...next.filter((number) => number < this.#records).map((number) => `no ${number}`))
    if (odd.length > 0) this.#problems.push(`${target.name} has ${odd[0]}; ${odd.length} in all`)
  }
}
