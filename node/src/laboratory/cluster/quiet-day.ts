// The last day of a life: nothing goes wrong and nobody writes. By its end every periodic activity of
// every node has begun and finished again, and what was deleted or has grown too old has left nothing.
// Asked by run-plan.ts when all was read back. What is looked at: node-levels.ts.
import type { ListReply } from '@quorate/protocol'
import { topicIndexOf } from '../../handlers/topic-ids.ts'
import type { SimulatedCluster } from './cluster.ts'
import { checkWork } from './daily-work.ts'
import { checkGrowth, checkLevels, levelsOf, type NodeLevels } from './node-levels.ts'
import type { SimulatedClient } from './simulated-client.ts'
import type { SimulatedNode } from './simulated-node.ts'
import type { TopicUnderTest } from './topic-under-test.ts'

const dayMs = 86_400_000
/** Within it a check of all files ends, which happens once a day and takes a part of it. */
const days = 1.4
const askMs = 30_000
const options = { deadlineMs: 5_000, repeatable: true }
const askAgainMs = 500

export class QuietDay {
  readonly #cluster: SimulatedCluster
  readonly #client: SimulatedClient
  readonly #topic: TopicUnderTest
  /** Of the nodes of the beginning, when the topic was made and nothing had happened yet. */
  readonly #first = new Map<string, NodeLevels>()

  constructor(cluster: SimulatedCluster, client: SimulatedClient, topic: TopicUnderTest) {
    this.#cluster = cluster
    this.#client = client
    this.#topic = topic
  }

  /** The life begins. */
  begin(): void {
    for (const node of this.#cluster.nodes) this.#first.set(node.name, levelsOf(node))
  }

  /** What is wrong at its end. */
  pass(): string[] {
    const { calendarSpeed = 1 } = this.#cluster.plan.settings
    const nodes = this.#cluster.nodes.filter(({ broker: started }) => started !== undefined)
    const before = new Map(nodes.map((node) => [node.name, levelsOf(node)]))
    const { probes } = this.#cluster
    const work = nodes.map(({ name: node }) => ({ node, before: probes.workOf(node) }))
    this.#cluster.waitUntil(() => false, (days * dayMs) / calendarSpeed)
    const topics = this.#topics()
    if (topics === undefined) return ['topics cannot be listed after a quiet day']
    return [
      ...nodes.flatMap((node) => this.#problemsOf(node, topics, before.get(node.name)!)),
      ...checkWork(work.map((each) => ({ ...each, now: probes.workOf(each.node) }))),
      ...this.#tooOld(),
    ]
  }

  #problemsOf(node: SimulatedNode, topics: ReadonlySet<number>, before: NodeLevels): string[] {
    if (node.broker === undefined) return [`${node.name} is down after a quiet day`]
    const now = levelsOf(node)
    const first = this.#first.get(node.name) ?? before
    const wrong = [...checkLevels(now, before, topics), ...checkGrowth(now, first)]
    return wrong.map((what) => `${node.name} ${what}`)
  }

  /** Ids of those there are. */
  #topics(): ReadonlySet<number> | undefined {
    let found: ReadonlySet<number> | undefined
    const ask = (): void =>
      this.#client.call<ListReply>('list', undefined, undefined, options, (reply) => {
        if (reply === undefined) this.#client.host.setTimer(ask, askAgainMs)
        else found = new Set(reply.topics.map(({ topicId }) => topicIndexOf(topicId)))
      })
    ask()
    this.#cluster.waitUntil(() => found !== undefined, askMs)
    return found
  }

  /** Nobody has written for longer than records are kept: none is left. */
  #tooOld(): string[] {
    const { retentionMs = Number.POSITIVE_INFINITY } = this.#cluster.plan.settings
    if (retentionMs >= dayMs) return []
    let problems: string[] | undefined
    const ask = (): void =>
      this.#topic.ask((description) => {
        if (description === undefined) {
          this.#client.host.setTimer(ask, askAgainMs)
          return
        }
        problems = description.partitionStates.flatMap(({ partition, replicas }) =>
          replicas.flatMap((replica) => {
            if (!('startOffset' in replica) || replica.startOffset === replica.endOffset) return []
            const left = `${replica.endOffset - replica.startOffset} records`
            return [`${replica.node} keeps ${left} of partition ${partition} beyond their age`]
          }),
        )
      })
    ask()
    this.#cluster.waitUntil(() => problems !== undefined, askMs)
    return problems ?? ['the topic cannot be described after a quiet day']
  }
}
