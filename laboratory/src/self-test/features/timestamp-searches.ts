// Searches the topic under test by timestamp, during the faults and after them. At the end it reads the topic, and
// checks every answer against the records (../checkers/search-rules.ts).
import { decodeBatch, type OffsetsReply } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import { type AnsweredSearch, judgeSearch, type StampedRecord } from '../checkers/search-rules.ts'
import type { Workload } from '../workloads/workload.ts'
import type { Feature, FeatureCounters, FeatureHooks, Phase } from './feature.ts'

const callOptions = { deadlineMs: 5_000, repeatable: true }
/** The number of searches in each partition after the faults. */
const finalSearches = 8
const askAgainMs = 500
const finishMs = 120_000

export const searchFeature: Feature = ({ plan, cluster, workload }) => {
  const everyMs = plan.workload.searchEveryMs
  return everyMs === undefined ? undefined : new TimestampSearches(cluster, workload, everyMs)
}

class TimestampSearches implements FeatureHooks {
  readonly afterReadBack: Phase = ['searches by timestamp do not finish', () => this.#finish()]
  /** The number of answers that were compared with the log. */
  #checked = 0
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #everyMs: number
  readonly #answered: AnsweredSearch[] = []
  #isStopped = false

  constructor(cluster: SimulatedCluster, workload: Workload, everyMs: number) {
    this.#cluster = cluster
    this.#workload = workload
    this.#everyMs = everyMs
  }

  /** Begins to search for times between the start of the traffic and shortly after the present. */
  start(): void {
    const { host } = this.#workload.reader
    const fromMs = Math.floor(host.wallMs())
    const search = (): void => {
      if (this.#isStopped) return
      const partition = this.#below('partition', this.#cluster.plan.workload.partitions)
      const timeMs = fromMs + this.#below('time', Math.floor(host.wallMs()) - fromMs + 1_000)
      this.#ask(partition, timeMs, () => {})
      host.setTimer(search, this.#everyMs)
    }
    search()
  }

  stop(): void {
    this.#isStopped = true
  }

  counters(): FeatureCounters {
    return { searches: this.#checked }
  }

  /**
   * Searches for the timestamps of stored records and for the times just after them, and checks all answers. Returns
   * false if the cluster does not answer.
   */
  #finish(): boolean {
    const logs = this.#readAll()
    if (logs === undefined) return false
    const earlier = this.#answered.splice(0)
    let open = 0
    const insist = (partition: number, timeMs: number): void =>
      this.#ask(partition, timeMs, (isFinal) => {
        if (isFinal) open -= 1
        else this.#workload.reader.host.setTimer(() => insist(partition, timeMs), askAgainMs)
      })
    for (const [partition, log] of logs.entries()) {
      for (let number = 0; number < finalSearches && log.length > 0; number += 1) {
        open += 1
        insist(partition, log[this.#below('record', log.length)]!.timestampMs + (number % 2))
      }
    }
    if (!this.#cluster.waitUntil(() => open === 0, finishMs)) return false
    // Retention may have deleted records since the first read, and a search rightly skips those.
    const retained = this.#workload.history.header.retention ? this.#readAll() : logs
    if (retained === undefined) return false
    for (const search of [...earlier, ...this.#answered]) {
      const wrong = judgeSearch(search, retained[search.partition]!)
      if (wrong !== undefined) this.#cluster.alarms.push(wrong)
      this.#checked += 1
    }
    return true
  }

  #below(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`search/${purpose}`, bound)
  }

  #ask(partition: number, timeMs: number, done: (isFinal: boolean) => void): void {
    const { reader, sends } = this.#workload
    const ackedEnd = sends.reduce(
      (end, send) =>
        send.outcome === 'acked' && send.partition === partition
          ? Math.max(end, send.offset + 1)
          : end,
      0,
    )
    const body = { partition, at: { timeMs, byTimestamp: true } }
    reader.call<OffsetsReply>('offsets', topicName, body, callOptions, (answer, error) => {
      if (answer !== undefined) this.#answered.push({ partition, timeMs, ackedEnd, answer })
      // A cluster that was formed at an earlier feature level keeps it while a node stays down.
      const mayBeOld = this.#cluster.plan.settings.formedAtLevel !== undefined
      done(answer !== undefined || (mayBeOld && error?.code === 'QUORATE_UNSUPPORTED'))
    })
  }

  /** Returns the records of each partition, or undefined if they cannot be read in time. */
  #readAll(): readonly (readonly StampedRecord[])[] | undefined {
    const { core, host } = this.#workload.reader
    let result: StampedRecord[][] | undefined
    const read = (): void => {
      const { partitions } = this.#cluster.plan.workload
      const logs = Array.from({ length: partitions }, (): StampedRecord[] => [])
      const take = (): void => {
        for (let batch = reader.take(); batch !== undefined; batch = reader.take()) {
          const { partition, fromOffset, endOffset } = batch
          for (const { offset, timestampMs } of decodeBatch(batch.bytes))
            if (offset >= fromOffset && offset < endOffset)
              logs[partition]!.push({ offset, timestampMs })
        }
        if (!reader.ended) return
        result = logs
        reader.close()
      }
      const failed = (): void => {
        reader.close()
        host.setTimer(read, askAgainMs)
      }
      const reader = core.reader(
        {
          topic: topicName,
          from: { kind: 'earliest' },
          partitions: [...logs.keys()],
          untilEnd: true,
          maxBufferedBytes: 4 * 1024 * 1024,
        },
        { started: () => {}, ready: take, failed },
      )
    }
    read()
    this.#cluster.waitUntil(() => result !== undefined, finishMs)
    return result
  }
}
