// Creates and deletes topics alongside the other traffic. One client alternately creates and
// deletes a topic, while another lists the topics. The history models a topic's existence as a
// register, which is checked for linearizability. After a call with an unknown outcome, that name
// is only read, because the call may still take effect.
import type { ListReply } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import type { Feature, FeatureCounters, FeatureHooks, Phase } from './feature.ts'

const deadlineMs = 5_000
const askAgainMs = 500
const listMs = 30_000
/** Each topic listing records in the history whether this many of the most recent topic names exist. */
const namesPolled = 3

/** The errors that mean that the topic is already in the requested state. */
const alreadySo: ReadonlySet<string> = new Set(['QUORATE_TOPIC_EXISTS', 'QUORATE_UNKNOWN_TOPIC'])

export const topicChurnFeature: Feature = ({ cluster, workload }) =>
  new TopicChurn(cluster, workload)

class TopicChurn implements FeatureHooks {
  readonly afterReadBack: Phase = ['topics cannot be listed after healing', () => this.#listAll()]
  /** How many requests to create or delete a topic got a definite answer. */
  #done = 0
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  #names = 1
  #running = false
  #open = 0

  constructor(cluster: SimulatedCluster, workload: Workload) {
    this.#cluster = cluster
    this.#workload = workload
  }

  /** Delays the final checks while a request is in flight. */
  isReadyFor(): boolean {
    return this.#open === 0
  }

  start(): void {
    this.#running = this.#cluster.plan.workload.churnEveryMs > 0
    this.#change('absent')
    this.#poll()
  }

  stop(): void {
    this.#running = false
  }

  counters(): FeatureCounters {
    return { churned: this.#done }
  }

  /** Lists the topics, and records in the history whether each name ever used exists. Returns false if that fails. */
  #listAll(): boolean {
    const { reader } = this.#workload
    let isListed = false
    const list = (): void =>
      this.#list(reader, 1, (listed) => {
        isListed = listed
        if (!listed) reader.host.setTimer(list, askAgainMs)
      })
    list()
    return this.#cluster.waitUntil(() => isListed, listMs)
  }

  /** Creates the topic if `before` is `absent`, and deletes it otherwise. Then schedules the next change. */
  #change(before: 'present' | 'absent'): void {
    if (!this.#running) return
    const { history, reader } = this.#workload
    const { replicas, churnEveryMs } = this.#cluster.plan.workload
    const name = nameOf(this.#names)
    const [from, to] = before === 'absent' ? ([null, true] as const) : ([true, null] as const)
    const call = { register: name, do: 'compare-and-set', from, to } as const
    const of = history.invoke('register', reader.name, this.#nowMs, call)
    const verb = before === 'absent' ? 'create' : 'delete'
    const body = before === 'absent' ? { partitions: 2, replicas } : undefined
    this.#open += 1
    reader.call(verb, name, body, { deadlineMs, repeatable: false }, (_reply, error) => {
      this.#open -= 1
      const isUnknown = error !== undefined && error.outcome !== 'not-applied'
      const isSo = error === undefined || alreadySo.has(error.code)
      if (isUnknown) history.info(of, this.#nowMs, error.code)
      else if (!isSo) history.fail(of, this.#nowMs, error.code)
      else history.ok('register', of, this.#nowMs, error === undefined ? {} : { value: to })
      if (isUnknown) this.#names += 1
      else this.#done += 1
      const after = isUnknown || (to === null) === isSo ? 'absent' : 'present'
      reader.host.setTimer(() => this.#change(after), churnEveryMs)
    })
  }

  #poll(): void {
    if (!this.#running) return
    const client = this.#workload.clients[0]!
    this.#list(client, Math.max(this.#names - namesPolled + 1, 1), () => {
      client.host.setTimer(() => this.#poll(), this.#cluster.plan.workload.churnEveryMs)
    })
  }

  #list(client: SimulatedClient, first: number, done: (listed: boolean) => void): void {
    const { history } = this.#workload
    const reads = Array.from({ length: this.#names - first + 1 }, (_, each) => {
      const register = nameOf(first + each)
      const of = history.invoke('register', client.name, this.#nowMs, { register, do: 'read' })
      return { register, of }
    })
    this.#open += 1
    const options = { deadlineMs, repeatable: true }
    client.call<ListReply>('list', undefined, undefined, options, (reply, error) => {
      this.#open -= 1
      const present = new Set(reply?.topics.map(({ topic }) => topic))
      for (const { register, of } of reads) {
        if (reply === undefined) history.info(of, this.#nowMs, error?.code)
        else {
          const value = present.has(register) ? true : null
          history.ok('register', of, this.#nowMs, { value })
        }
      }
      done(reply !== undefined)
    })
  }

  get #nowMs(): number {
    return this.#cluster.simulation.nowMs
  }
}

function nameOf(number: number): string {
  return `churn-${number}`
}
