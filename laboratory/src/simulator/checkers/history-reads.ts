// Checks what a history says about reads: readers and groups receive only records that were sent, in the
// order of the log, and the end of a partition never moves back. check-history.ts calls these checkers.
import type { Findings } from '../history/anomaly.ts'
import type { PolledRecord } from '../history/event.ts'
import type { HistoryFacts } from '../history/facts.ts'
import type { PartitionLog, SendFacts } from '../history/log.ts'
import type { AckOperation, EndQuery, Poll } from '../history/operations.ts'

/**
 * Checks the records that readers received. Records are identified by their values.
 * - aborted-read (G1a): a record was read although its send failed, which promises that it is not
 *   in the log and never will be. An unknown outcome is not a failure.
 * - unsent-read: a value was read that nobody sent.
 * - changed-record: a record was read with a different key, topic or partition than it was sent
 *   with.
 *
 * Guarantee 6.
 */
export function checkReads(facts: HistoryFacts, findings: Findings): void {
  for (const [value, event] of facts.strangers) {
    findings.add('unsent-read', `${value} was read, but never sent`, [event])
  }
  for (const { outcome, readAt, sent, answerIndex, code = 'no code' } of facts.sends) {
    if (outcome !== 'failed' || readAt < 0) continue
    const text = `${sent.value} was read although its send had failed (${code})`
    findings.add('aborted-read', text, [answerIndex, readAt])
  }
  for (const [process, steps] of facts.operations.readers) {
    for (const step of steps) {
      if (step.kind === 'assign') continue
      for (const record of step.records) {
        const send = sendOf(facts, record)
        const change = send === undefined ? undefined : changeOf(send, record)
        if (change === undefined) continue
        const text = `${process} read ${record.value} with ${change}`
        findings.add('changed-record', text, [send!.index, step.index])
      }
    }
  }
}

function sendOf(facts: HistoryFacts, record: PolledRecord): SendFacts | undefined {
  const place = facts.place(record)
  if (place.told.value === record.value) return place.send
  return facts.operations.byValue.get(record.value)
}

function changeOf({ sent, partition }: SendFacts, record: PolledRecord): string | undefined {
  const { key, topic } = record
  if (key !== sent.key) return `key ${String(key)}, but it was sent with ${String(sent.key)}`
  if (topic !== sent.topic) return `topic ${topic}, but it was sent to ${sent.topic}`
  if (partition < 0 || partition === record.partition) return undefined
  return `partition ${record.partition}, but it was sent to ${partition}`
}

/**
 * Checks that each process reads the log in order. Records are compared by rank, which is the
 * offset in a dense topic, and otherwise the number of known records before this one.
 * - poll-skip, nonmonotonic-poll: a partition's first record in a poll has a higher or a lower rank
 *   than expected. The process must continue after its last record, or at its assigned position.
 * - int-poll-skip, int-nonmonotonic-poll: the same happens between two records of one poll.
 *
 * An assignment resets the position, whatever was read before, as a rebalance does. The check also
 * covers excused partitions. Guarantee 13. Invariant 5.
 */
export function checkPolls(facts: HistoryFacts, findings: Findings): void {
  for (const [process, steps] of facts.operations.readers) {
    const places = new Map<PartitionLog, LastPlace>()
    for (const step of steps) {
      if (step.kind === 'assign') {
        for (const { topic, partition, offset } of step.assignment.positions) {
          const log = facts.log(topic, partition)
          if (offset === null) places.delete(log)
          else places.set(log, { next: log.rankAt(offset), event: step.index, offset: undefined })
        }
      } else checkPoll(facts, process, step, places, findings)
    }
  }
}

/** Where a reading process is in one partition. */
interface LastPlace {
  /** The rank (the position, ignoring gaps in the offsets) of the record that must come next. */
  next: number
  /** The index of the event that set this position. */
  event: number
  /** The offset of the last record received, or undefined if none came since the assignment. */
  offset: number | undefined
}

function checkPoll(
  facts: HistoryFacts,
  process: string,
  { index, records }: Poll,
  places: Map<PartitionLog, LastPlace>,
  findings: Findings,
): void {
  for (const record of records) {
    const { log, rank, offset } = facts.place(record)
    const last = places.get(log)
    if (last === undefined) {
      places.set(log, { next: rank + 1, event: index, offset })
      continue
    }
    if (rank !== last.next) {
      const kind = rank > last.next ? 'poll-skip' : 'nonmonotonic-poll'
      const before =
        last.offset === undefined
          ? 'being assigned to a different position'
          : `offset ${last.offset}`
      const text = `${process} read ${log.name}@${offset} directly after ${before}`
      findings.add(last.event === index ? `int-${kind}` : kind, text, [last.event, index])
    }
    last.next = rank + 1
    last.event = index
    last.offset = offset
  }
}

interface Lag {
  readonly process: string
  readonly poll: Poll
  readonly missed: SendFacts
  readonly ms: number
}

/**
 * Measures how far readers lag (realtime-lag). A poll lags if it does not return a partition's next record
 * although that record was acknowledged before the poll began. Only the poll with the longest lag is
 * reported. This is a note and not an anomaly, because a poll may return fewer records than exist.
 */
export function checkLag(facts: HistoryFacts, findings: Findings): void {
  let worst: Lag | undefined
  for (const [process, steps] of facts.operations.readers) {
    /** The position of the next record in each partition, ignoring gaps in the offsets. */
    const next = new Map<PartitionLog, number>()
    for (const step of steps) {
      if (step.kind === 'assign') {
        for (const { topic, partition, offset } of step.assignment.positions) {
          const log = facts.log(topic, partition)
          if (offset === null) next.delete(log)
          else next.set(log, log.rankAt(offset))
        }
        continue
      }
      for (const record of step.records) {
        const { log, rank } = facts.place(record)
        next.set(log, rank + 1)
      }
      if (step.invokeIndex < 0) continue
      for (const [log, rank] of next) {
        const missed = missedAt(log, rank, step)
        if (missed === undefined) continue
        const ms = step.invokedMs - missed.answeredMs
        if (worst === undefined || ms > worst.ms) worst = { process, poll: step, missed, ms }
      }
    }
  }
  if (worst === undefined) return
  const { process, poll, missed, ms } = worst
  const text =
    `${process} did not get ${missed.sent.value} (${missed.log!.name}@${missed.offset}), ` +
    `acked ${ms.toFixed(1)} ms before it asked`
  findings.add('realtime-lag', text, [missed.answerIndex, poll.invokeIndex, poll.index])
}

function missedAt(log: PartitionLog, rank: number, poll: Poll): SendFacts | undefined {
  const place = log.dense ? log.places.get(rank) : log.ordered[rank]
  const send = place?.send
  if (send?.outcome !== 'acked' || send.offset !== place!.offset) return undefined
  return send.answerIndex < poll.invokeIndex ? send : undefined
}

/**
 * Checks the end offsets that the broker reports. A partition's end is the offset that its next
 * record will get.
 * - stale-end: a query began after a record was acknowledged, but returned an end at or below that
 *   record's offset.
 * - end-went-back: a query began after some process had received a higher end.
 *
 * Ends only grow, so each query is compared with the highest values known when it began.
 * Guarantee 15.
 */
export function checkEnds(facts: HistoryFacts, findings: Findings): void {
  const byLog = new Map<PartitionLog, EndQuery[]>()
  for (const query of facts.operations.ends) {
    if (query.offset < 0) continue
    const log = facts.log(query.of.topic, query.of.partition)
    const queries = byLog.get(log)
    if (queries === undefined) byLog.set(log, [query])
    else queries.push(query)
  }
  for (const [log, queries] of byLog) {
    if (!log.excused) checkLog(log, queries, findings)
  }
}

function checkLog(log: PartitionLog, queries: readonly EndQuery[], findings: Findings): void {
  const acks = new Highest(log.acked)
  const ends = new Highest(queries)
  for (const query of queries) {
    const { process, offset, index, answerIndex } = query
    const told = `${process} was told that ${log.name} ends at ${offset}`
    const acked: SendFacts | undefined = acks.before(index)
    if (acked !== undefined && offset <= acked.offset) {
      const text = `${told}; ${acked.sent.value} had been acked at ${acked.offset}`
      findings.add('stale-end', text, [acked.answerIndex, index, answerIndex])
    }
    const ended: EndQuery | undefined = ends.before(index)
    if (ended !== undefined && offset < ended.offset) {
      const text = `${told}; ${ended.process} had been told ${ended.offset}`
      findings.add('end-went-back', text, [ended.answerIndex, index, answerIndex])
    }
  }
}

interface Answered {
  readonly answerIndex: number
  readonly offset: number
}

/**
 * Finds the operation with the highest offset among those answered before a given event. Successive calls to
 * `before` must pass ascending event indexes.
 */
class Highest<Each extends Answered> {
  readonly #byAnswer: readonly Each[]
  #seen = 0
  #highest: Each | undefined

  constructor(answered: readonly Each[]) {
    this.#byAnswer = [...answered].sort((a, b) => a.answerIndex - b.answerIndex)
  }

  before(index: number): Each | undefined {
    for (let each = this.#byAnswer[this.#seen]; each !== undefined;) {
      if (each.answerIndex > index) break
      if (this.#highest === undefined || each.offset > this.#highest.offset) this.#highest = each
      this.#seen += 1
      each = this.#byAnswer[this.#seen]
    }
    return this.#highest
  }
}

/**
 * Checks deliveries to consumer groups.
 * - double-ack: two processes acknowledged the same record for one group.
 * - delivery-after-ack: a poll returned a record although it began after the group's
 *   acknowledgement of that record was confirmed. A poll without an invocation event begins when
 *   its records arrive.
 */
export function checkGroups({ operations }: HistoryFacts, findings: Findings): void {
  if (operations.acks.length === 0) return
  const acks = new Map<string, AckOperation>()
  for (const each of operations.acks) {
    if (each.outcome !== 'acked') continue
    const { group, topic, partition, offset } = each.ack
    const record = `${group} ${topic}/${partition}@${offset}`
    const first = acks.get(record)
    if (first === undefined || each.answerIndex < first.answerIndex) acks.set(record, each)
    if (first === undefined || first.process === each.process) continue
    const text = `${record} was acknowledged by ${first.process} and by ${each.process}`
    findings.add('double-ack', text, [first.answerIndex, each.answerIndex])
  }
  for (const [process, steps] of operations.readers) {
    for (const step of steps) {
      if (step.kind === 'assign' || step.group === undefined) continue
      const begun = step.invokeIndex < 0 ? step.index : step.invokeIndex
      for (const { topic, partition, offset } of step.records) {
        const record = `${step.group} ${topic}/${partition}@${offset}`
        const ack = acks.get(record)
        if (ack === undefined || ack.answerIndex > begun) continue
        const text = `${record} came to ${process} after ${ack.process} had acknowledged it`
        findings.add('delivery-after-ack', text, [ack.answerIndex, step.index])
      }
    }
  }
}
