// Simulates the operator in a combined plan. It sends the requests behind `topic create`, `group park`,
// `group rm` and the other commands, from a client that never crashes. It records commands such as `group
// park` in the group's `asked` set, so that checkers/end-ledger.ts can report changes that nobody asked for.
import { simulatedEpochMs } from '@quorate/actors/testing'
import { sizeLevel } from '@quorate/node/limits/level'
import {
  apiSubject,
  type DeadLettersTaken,
  type QuorateError,
  type SelectionReply,
  type Selector,
  type Verb,
} from '@quorate/protocol'
import type { PlannedGroup } from '../../simulator/checkers/end-account.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { CombinedWitness } from '../../simulator/cluster/combined-witness.ts'
import { forwardTopicOf, jobTopics, unimportantTopic } from '../../simulator/plan/plan-features.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

type Answered<Reply> = (reply: Reply | undefined, error: QuorateError | undefined) => void
export type SelectionVerb = 'group-park' | 'group-forward' | 'park-replay' | 'park-drop'

const deadlineMs = 5_000
const askAgainMs = 500
const segmentMs = 500

export class CombinedOperator {
  /** The topics that match `jobs.*` and have been created so far. */
  readonly topics: string[] = []
  /** How many parked records were replayed according to the replies, by group name. */
  readonly reportedReplays = new Map<string, number>()
  readonly #cluster: SimulatedCluster
  readonly #client: SimulatedClient
  #pending = 0
  #calls = 0

  constructor(cluster: SimulatedCluster, client: SimulatedClient) {
    this.#cluster = cluster
    this.#client = client
  }

  get idle(): boolean {
    return this.#pending === 0
  }

  createJobTopic(name: string): void {
    const { combined, unsettled } = this.#cluster.plan
    const { partitions, retentionMs } = combined!
    const options = {
      ...(retentionMs > 0 && { retentionMs, segmentMs, unsettled }),
      ...(name === unimportantTopic && { importance: 'low' }),
    }
    this.createTopic(name, { partitions, ...options }, () => this.topics.push(name))
  }

  createTopic(name: string, options: object, done: () => void = () => {}): void {
    const { replicas } = this.#cluster.plan.workload
    this.insist(apiSubject('create', name), { replicas, ...options }, 'QUORATE_TOPIC_EXISTS', done)
  }

  /** Repeats the request until it succeeds or fails with the error code `asGood`. */
  insist(subject: string, body?: object, asGood?: string, done: () => void = () => {}): void {
    this.ask(subject, body, (_reply, error) => {
      if (error === undefined || error.code === asGood) done()
      else this.#later(() => this.insist(subject, body, asGood, done))
    })
  }

  /** Sends one command for a group. The returned function reports whether it has succeeded yet. */
  command(verb: Verb, { name, asked }: PlannedGroup, topic?: string, body?: object): () => boolean {
    let isDone = false
    asked.add(verb)
    this.ask(apiSubject(verb, topic, name), body, (_reply, error) => {
      isDone = error === undefined
    })
    return () => isDone
  }

  reset(group: PlannedGroup, backMs: string | undefined): () => boolean {
    const { random, nowMs } = this.#cluster.simulation
    const timeMs = Math.floor(simulatedEpochMs + nowMs) - Number(backMs)
    const targets = backMs === undefined ? ['earliest', 'latest'] : [{ timeMs }]
    const to = targets[random.integer('reset-group', targets.length)]
    if (!this.#cluster.witness(CombinedWitness).allHave(sizeLevel)) group.resetsMayDiscard = true
    const all = this.topicsOf(group).map((topic) =>
      this.command('group-reset', group, topic, { to }),
    )
    return () => all.some((isDone) => isDone())
  }

  replayDeadLetters({ name }: PlannedGroup): () => boolean {
    let isDone = false
    const askAfter = (after?: string): void =>
      this.ask<DeadLettersTaken>(apiSubject('dlq-replay', undefined, name), { after }, (reply) => {
        if (reply?.next !== undefined) askAfter(reply.next)
        else isDone = reply !== undefined
      })
    askAfter()
    return () => isDone
  }

  /**
   * Parks, forwards, replays or drops the selected records in every partition of the group. The returned
   * function reports whether the command has finished in at least one partition.
   */
  select(verb: SelectionVerb, group: PlannedGroup, selector: Selector): () => boolean {
    const { name, asked } = group
    const target = verb === 'group-forward' && { to: forwardTopicOf(name) }
    const order = { ...selector, ...target, call: `call-${this.#calls++}` }
    let isDone = false
    const goOn = (topic: string, partition: number, last?: SelectionReply): void => {
      const end = last && { lastOffset: Math.max(0, last.endOffset - 1) }
      const body = { ...order, ...end, partition }
      this.ask<SelectionReply>(apiSubject(verb, topic, name), body, (reply) => {
        if (reply === undefined) return
        const count = reply.count - (last?.pass === reply.pass ? last.count : 0)
        if (verb === 'park-replay')
          this.reportedReplays.set(name, (this.reportedReplays.get(name) ?? 0) + count)
        if (reply.ended) isDone = true
        else goOn(topic, partition, reply)
      })
    }
    asked.add(verb)
    for (const topic of this.topicsOf(group)) {
      const { partitions } = this.#cluster.plan.combined!
      for (let partition = 0; partition < partitions; partition += 1) goOn(topic, partition)
    }
    return () => isDone
  }

  ask<Reply>(subject: string, body: object | undefined, done: Answered<Reply>): void {
    const { core, name: client } = this.#client
    this.#pending += 1
    core.call(subject, body, { deadlineMs, repeatable: false }, (error, reply) => {
      this.#pending -= 1
      this.#cluster.trace('call.operator', { client, subject, body, reply, error: error?.message })
      done(error === undefined ? (reply as Reply) : undefined, error)
    })
  }

  topicsOf({ plan }: PlannedGroup): readonly string[] {
    return plan.pattern === 1 ? this.topics : [jobTopics[0]]
  }

  #later(run: () => void): void {
    this.#pending += 1
    this.#client.host.setTimer(() => {
      this.#pending -= 1
      run()
    }, askAgainMs)
  }
}
