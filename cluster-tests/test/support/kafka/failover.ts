// Kills the group coordinator while all Kafka client libraries produce and consume, each on a topic of its own.
// The run uses only Kafka's protocol, so that it can also show how the libraries behave with Apache Kafka.
import { waitUntil } from 'quorate/laboratory'
import { KafkaInspector } from './admin.ts'
import { ClientProgram, type KafkaLibrary } from './client-program.ts'

/** Each broker leads two partitions, which may move to different brokers when it is killed. */
const partitions = 6
const sendEveryMs = 200
/** Sending this many records takes 8 s, in which every library sends at least two heartbeats. */
const recordsAfterKill = 40

export interface FailoverOutcome {
  /** The values that were acknowledged. The consumer has received all of them, and committed its offsets. */
  readonly acknowledged: readonly string[]
  readonly failed: readonly string[]
  /** The number of rebalances since the kill. */
  readonly rebalances: number
  readonly keptMemberId: boolean
  readonly log: string
}

/** Kills the coordinator by calling `kill` with its address, and returns the outcome for each library. */
export async function runFailover(
  brokers: string,
  libraries: readonly KafkaLibrary[],
  kill: (address: string) => Promise<void>,
): Promise<Map<KafkaLibrary, FailoverOutcome | Error>> {
  const inspector = new KafkaInspector(brokers)
  const pairs: ClientPair[] = []
  try {
    await inspector.createTopics(libraries, partitions, 3)
    for (const library of libraries) pairs.push(new ClientPair(library, brokers, inspector))
    await Promise.all(pairs.map((pair) => pair.warmUp()))
    const { host, port } = await leadingCoordinator(inspector, libraries)
    for (const pair of pairs) pair.markKill()
    await kill(`${host}:${port}`)
    const outcomes = await Promise.all(pairs.map((pair) => pair.finish().catch((e: Error) => e)))
    return new Map(libraries.map((library, index) => [library, outcomes[index]!]))
  } finally {
    await Promise.all(pairs.map((pair) => pair.stop()))
  }
}

function leadingCoordinator(inspector: KafkaInspector, topics: readonly string[]) {
  const find = async () => {
    const coordinator = await inspector.coordinator(topics[0]!)
    const leaders = await inspector.leaders(topics)
    return leaders.every((ids) => ids.includes(coordinator.nodeId)) && coordinator
  }
  const options = { timeoutMs: 90_000, everyMs: 500 }
  return waitUntil('the coordinator leads a partition of every topic', find, options)
}

/** The producer and the consumer of one library. Their topic and their group have the library's name. */
class ClientPair {
  readonly #name: string
  readonly #inspector: KafkaInspector
  readonly #producer: ClientProgram
  readonly #consumer: ClientProgram
  readonly #timer: NodeJS.Timeout
  #warmUpRecords = 0
  #memberId: string | undefined
  #atKill = { sent: 0, assignments: 0 }

  constructor(library: KafkaLibrary, brokers: string, inspector: KafkaInspector) {
    const producer = new ClientProgram(library, 'produce', { brokers, topic: library })
    this.#name = library
    this.#inspector = inspector
    this.#producer = producer
    this.#consumer = new ClientProgram(library, 'consume', { brokers, topic: library })
    this.#timer = setInterval(() => producer.send(`v${producer.sent.length}`), sendEveryMs)
  }

  /** Waits until the consumer reads and commits. It starts at the end of the log, so it may miss the records until then. */
  async warmUp(): Promise<void> {
    const isReading = () => new Set(this.#consumer.received.values()).size === partitions
    await this.#until('reads all partitions', isReading)
    this.#warmUpRecords = this.#producer.sent.length
    await this.#until('has committed in all partitions', async () => {
      const offsets = await this.#inspector.committed(this.#name)
      return [...offsets.values()].filter((offset) => offset > 0).length === partitions
    })
    this.#memberId = await this.#stableMember()
  }

  markKill(): void {
    this.#atKill = { sent: this.#producer.sent.length, assignments: this.#consumer.assignments }
  }

  async finish(): Promise<FailoverOutcome> {
    const { sent, acknowledged } = this.#producer
    const { received } = this.#consumer
    await this.#until('reads new records from all partitions', () => {
      const latest = sent.slice(this.#atKill.sent + recordsAfterKill)
      return new Set(latest.flatMap((value) => received.get(value) ?? [])).size === partitions
    })
    clearInterval(this.#timer)
    await this.#producer.finish()
    const owed = sent.slice(this.#warmUpRecords)
    await this.#until('has received all acknowledged records', () =>
      owed.every((value) => received.has(value) || !acknowledged.has(value)),
    )
    await this.#until('has committed at the new coordinator', async () => {
      return (await this.#inspector.committedSum(this.#name)) >= acknowledged.size
    })
    return {
      acknowledged: [...acknowledged],
      failed: owed.filter((value) => !acknowledged.has(value)),
      keptMemberId: (await this.#stableMember()) === this.#memberId,
      rebalances: this.#consumer.assignments - this.#atKill.assignments,
      log: this.#log(),
    }
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await Promise.all([this.#producer.stop(), this.#consumer.stop()])
  }

  #stableMember(): Promise<string> {
    return this.#until('is the only member of a stable group', async () => {
      const { state, memberIds } = await this.#inspector.group(this.#name)
      return state === 'Stable' && memberIds.length === 1 && memberIds[0]
    })
  }

  #until<Value>(what: string, condition: Parameters<typeof waitUntil<Value>>[1]): Promise<Value> {
    const options = { timeoutMs: 90_000, everyMs: 500, explain: () => this.#log() }
    return waitUntil(`the consumer of ${this.#name} ${what}`, condition, options)
  }

  #log(): string {
    return `producer:\n${this.#producer.log}\nconsumer:\n${this.#consumer.log}`
  }
}
