// Checks what a history says about writes: every acknowledged record is in the log, once, at the
// offset that was reported, and in order. check-history.ts calls these checkers.
import type { Findings } from '../history/anomaly.ts'
import type { HistoryFacts } from '../history/facts.ts'
import type { LogPosition, PartitionLog, SendFacts } from '../history/log.ts'
import type { TransactionOperation } from '../history/operations.ts'

/**
 * Checks the positions at which values are stored.
 * - inconsistent-offsets: acks and readers report different values for one offset, so replicas
 *   differ. This is reported even for partitions that were so badly damaged that their losses are
 *   excused.
 * - duplicate: a value is at two or more positions.
 * - moved-record: the final read has a value, but not at the position that its ack named. Such a
 *   value is also a duplicate only if it appears at a third position.
 *
 * Guarantees 3, 7, 8 and 14.
 */
export function checkPlaces(facts: HistoryFacts, findings: Findings): void {
  for (const log of facts.logs) {
    for (const place of log.ordered) checkOffset(place, findings)
  }
  const finalPlaces = placesOfFinalRead(facts)
  for (const send of facts.sends) {
    if (send.otherPlaces === undefined) continue
    const places = [send.place!, ...send.otherPlaces]
    const acked = ackedPlace(send)
    const isThere = acked === undefined || finalPlaces.has(acked) || facts.isRetired(acked)
    const isMoved = send.inFinal && !isThere
    if (isMoved) reportMoved(send, acked, places, findings)
    const rest = isMoved ? places.filter((place) => place !== acked) : places
    if (rest.length > 1 && !send.log!.excused) reportDuplicate(send, rest, findings)
  }
}

function checkOffset({ log, offset, told, others }: LogPosition, findings: Findings): void {
  for (const other of others ?? []) {
    const text = `${log.name}@${offset} is ${told.value}, and ${other.value}`
    findings.add('inconsistent-offsets', text, [told.event, other.event])
  }
}

function ackedPlace({ log, offset }: SendFacts): LogPosition | undefined {
  return offset < 0 ? undefined : log?.places.get(offset)
}

/** Returns the positions at which the final read found values that were seen at more than one position. */
function placesOfFinalRead(facts: HistoryFacts): ReadonlySet<LogPosition> {
  const places = new Set<LogPosition>()
  const { final, operations } = facts
  if (final === undefined) return places
  for (const step of operations.readers.get(final.process)!) {
    if (step.kind === 'assign' || step.index < final.index || step.index > final.doneIndex) continue
    for (const record of step.records) {
      const place = facts.place(record)
      const isFirst = place.told.value === record.value
      const send = isFirst ? place.send : operations.byValue.get(record.value)
      if (send?.otherPlaces !== undefined) places.add(place)
    }
  }
  return places
}

function reportMoved(
  { sent, answerIndex }: SendFacts,
  acked: LogPosition,
  places: readonly LogPosition[],
  findings: Findings,
): void {
  const found = places.filter((place) => place !== acked)
  const where = found.map(nameOf).join(', ')
  const text = `${sent.value} was acked at ${nameOf(acked)}, but is stored at ${where}`
  findings.add('moved-record', text, [answerIndex, ...found.map(toldOf(sent.value))])
}

function reportDuplicate(
  { sent }: SendFacts,
  places: readonly LogPosition[],
  findings: Findings,
): void {
  const text = `${sent.value} is at ${places.map(nameOf).join(', ')}`
  findings.add('duplicate', text, places.map(toldOf(sent.value)))
}

function nameOf({ log, offset }: LogPosition): string {
  return `${log.name}@${offset}`
}

/** Returns a function that finds the event that reported `value` at a position. */
function toldOf(value: string): (place: LogPosition) => number {
  return ({ told, others = [] }) =>
    told.value === value ? told.event : others.find((other) => other.value === value)!.event
}

/**
 * Finds records that must be in the log but are not. A record must be there if its send was acknowledged, or
 * if the outcome is unknown and a reader has received it. A record's rank is its position in the partition,
 * ignoring gaps in the offsets.
 * - lost-write, as Jepsen defines it: no read returned the record, although its rank lies between the lowest
 *   position where a reader started and the highest rank that was read. Readers have skipped it.
 * - lost-write, in addition: the record was read, and it was acknowledged or read before the final
 *   read began, but the final read lacks it.
 * - unseen: the record was acknowledged before the final read began and appears in no read, but lies outside
 *   the range that readers covered.
 *
 * Excused partitions are exempt. So are records that retention deleted before the final read, or
 * may have deleted because their position is unknown. Guarantees 3 and 14.
 */
export function checkLost(facts: HistoryFacts, findings: Findings): void {
  const spans = new Map(facts.logs.map((log) => [log, { from: Infinity, bound: -1 }]))
  for (const { readAt, place } of facts.sends) {
    if (readAt < 0) continue
    const span = spans.get(place!.log)!
    span.bound = Math.max(span.bound, place!.rank)
    span.from = Math.min(span.from, place!.rank)
  }
  noteBeginnings(facts, spans)
  for (const send of facts.sends) {
    const { log, outcome } = send
    if (log === undefined || log.excused || outcome === 'failed') continue
    if (outcome === 'unknown' && send.readAt < 0) continue
    check(facts, send, log, spans.get(log)!, findings)
  }
}

interface Span {
  /** The lowest rank at which a reader started. A rank is a position that ignores gaps in the offsets. */
  from: number
  /** The highest rank that any reader received. */
  bound: number
}

function noteBeginnings(
  { operations }: HistoryFacts,
  spans: ReadonlyMap<PartitionLog, Span>,
): void {
  if (spans.size === 0) return
  const byName = new Map([...spans].map(([log, span]) => [log.name, { log, span }]))
  for (const steps of operations.readers.values()) {
    for (const step of steps) {
      if (step.kind === 'poll') continue
      for (const { topic, partition, offset } of step.assignment.positions) {
        const { log, span } = byName.get(`${topic}/${partition}`)!
        if (offset !== null) span.from = Math.min(span.from, log.rankAt(offset))
      }
    }
  }
}

function check(
  facts: HistoryFacts,
  send: SendFacts,
  log: PartitionLog,
  { from, bound }: Span,
  findings: Findings,
): void {
  const { place, readAt, inFinal, answerIndex, outcome, sent } = send
  if (place === undefined ? facts.hasRetired(log) : facts.isRetired(place)) return
  const at = place === undefined ? log.name : `${log.name}@${place.offset}`
  const lastRank = Math.max(place?.rank ?? Infinity, ...(send.otherPlaces ?? []).map(rankOf))
  const wasPassed = readAt < 0 && lastRank <= bound && lastRank >= from
  const isAbsent = mustBeInFinal(facts, send, log) && !inFinal
  if (wasPassed || (isAbsent && readAt >= 0)) {
    const why =
      readAt < 0 ? 'was skipped by readers' : 'was read, but is missing from the final read'
    findings.add('lost-write', `${outcome} ${sent.value} (${at}) ${why}`, [answerIndex, readAt])
  } else if (isAbsent) {
    findings.add('unseen', `acked ${sent.value} (${at}) is missing from the final read`, [
      answerIndex,
    ])
  }
}

/** Whether the record was known to be stored before the final read of its partition began. */
function mustBeInFinal({ final }: HistoryFacts, send: SendFacts, log: PartitionLog): boolean {
  if (final === undefined || log.finalStart === undefined) return false
  const { outcome, answerIndex, readAt } = send
  const isAcked = outcome === 'acked' && answerIndex < final.index
  return isAcked || (readAt >= 0 && readAt < final.index)
}

function rankOf({ rank }: { readonly rank: number }): number {
  return rank
}

/**
 * Checks the order of acknowledged sends within a partition, using the offsets in their acks.
 * Records with an unknown outcome have no guaranteed position.
 * - nonmonotonic-send: the later of two sends by one process does not have the higher offset.
 *   `checkTransactions` covers sends within one transaction.
 * - real-time-order: send A was acknowledged before any process invoked send B, but A has the
 *   higher offset.
 *
 * Events are stored in the order in which they happened, so their indexes serve as times.
 * Guarantees 10 and 11.
 */
export function checkSendOrder({ logs }: HistoryFacts, findings: Findings): void {
  for (const log of logs) {
    checkProcesses(log, findings)
    checkRealTime(log, findings)
  }
}

function checkProcesses(log: PartitionLog, findings: Findings): void {
  const last = new Map<string, SendFacts>()
  for (const send of log.acked) {
    const before = last.get(send.process)
    if (before !== undefined && before.index < send.index && before.offset >= send.offset) {
      const text = `${send.process} sent ${describe(before)} before ${describe(send)}`
      findings.add('nonmonotonic-send', text, [before.answerIndex, send.answerIndex])
    }
    last.set(send.process, send)
  }
}

function checkRealTime(log: PartitionLog, findings: Findings): void {
  const byAck = [...log.acked].sort((a, b) => a.answerIndex - b.answerIndex)
  let highest: SendFacts | undefined
  let seen = 0
  for (const send of log.acked) {
    for (let acked = byAck[seen]; acked !== undefined; acked = byAck[seen]) {
      if (acked.answerIndex > send.index) break
      if (highest === undefined || acked.offset > highest.offset) highest = acked
      seen += 1
    }
    if (highest === undefined || highest.offset <= send.offset) continue
    const text = `${describe(highest)} was acked before ${describe(send)} was sent`
    findings.add('real-time-order', text, [highest.answerIndex, send.index, send.answerIndex])
  }
}

function describe({ sent, log, offset }: SendFacts): string {
  return `${sent.value} (${log!.name}@${offset})`
}

/**
 * Checks the sequence numbers and epochs of idempotent producers, if the history has them.
 * - reused-sequence: two records with the same producer id, epoch and sequence number were both
 *   acknowledged or read in one partition.
 * - fenced-append: a record follows one from the same producer id with a higher epoch. A partition
 *   that has seen an epoch must reject all older epochs.
 */
export function checkSequences({ sends }: HistoryFacts, findings: Findings): void {
  const numbered = sends.filter((send) => send.sent.producer !== undefined && isStored(send))
  checkReuse(numbered, findings)
  checkFences(numbered, findings)
}

function checkReuse(sends: readonly SendFacts[], findings: Findings): void {
  const byNumbers = new Map<string, SendFacts>()
  for (const send of sends) {
    const { id, epoch, sequence } = send.sent.producer!
    const numbers = `${laneOf(send)} ${epoch} ${sequence}`
    const first = byNumbers.get(numbers)
    if (first === undefined) {
      byNumbers.set(numbers, send)
      continue
    }
    const text =
      `${first.sent.value} and ${send.sent.value} both have sequence ${sequence} of producer ${id}, ` +
      `epoch ${epoch}, in ${send.log!.name}`
    findings.add('reused-sequence', text, [shownBy(first), shownBy(send)])
  }
}

function checkFences(sends: readonly SendFacts[], findings: Findings): void {
  const newest = new Map<string, SendFacts>()
  for (const send of [...sends].sort((a, b) => a.place!.offset - b.place!.offset)) {
    const fence = newest.get(laneOf(send))
    if (fence === undefined || epochOf(fence) <= epochOf(send)) {
      newest.set(laneOf(send), send)
      continue
    }
    const text =
      `${send.sent.value} of epoch ${epochOf(send)} is stored after ${fence.sent.value} of epoch ` +
      `${epochOf(fence)} in ${send.log!.name}`
    findings.add('fenced-append', text, [shownBy(fence), shownBy(send)])
  }
}

function isStored({ place }: SendFacts): boolean {
  return place !== undefined
}

/** Returns a key that identifies the send's producer and partition. */
function laneOf({ sent, log }: SendFacts): string {
  return `${log!.name} ${sent.producer!.id}`
}

function epochOf({ sent }: SendFacts): number {
  return sent.producer!.epoch
}

/** Returns the index of the event that proves where the record is stored: its ack, or else its first read. */
function shownBy({ outcome, answerIndex, readAt }: SendFacts): number {
  return outcome === 'acked' ? answerIndex : readAt
}

/**
 * Reports split-key if two records of a topic have the same key but are in different partitions.
 * Records that were sent to an explicit partition are ignored. Guarantee 12.
 */
export function checkSplitKeys(facts: HistoryFacts, findings: Findings): void {
  const byTopic = new Map<string, Map<string, SendFacts>>()
  for (const send of facts.sends) {
    const { topic, key, partition } = send.sent
    if (key === undefined || partition !== undefined || send.log === undefined) continue
    let keys = byTopic.get(topic)
    if (keys === undefined) {
      keys = new Map()
      byTopic.set(topic, keys)
    }
    const first = keys.get(key)
    if (first === undefined) keys.set(key, send)
    else if (first.log !== send.log) {
      const text =
        `key ${key}: ${first.sent.value} is in ${first.log!.name}, ` +
        `${send.sent.value} is in ${send.log.name}`
      findings.add('split-key', text, [first, send].map(shownBy))
    }
  }
}

/**
 * Checks each transaction on its own.
 * - int-nonmonotonic-send: the later of its two sends to a partition does not have the higher
 *   offset.
 * - int-send-skip: other records lie between two of its consecutive sends to a partition. This is
 *   legal unless transactions are stored contiguously.
 * - precommitted-read: the transaction polled one of its own records.
 *
 * Cycles between transactions (G0, G1c), atomicity across partitions and late commits are not
 * checked here.
 */
export function checkTransactions({ operations }: HistoryFacts, findings: Findings): void {
  for (const transaction of operations.transactions) {
    checkSends(transaction.sends, findings)
    checkReads(transaction, findings)
  }
}

function checkSends(sends: readonly SendFacts[], findings: Findings): void {
  const before = new Map<PartitionLog, SendFacts>()
  for (const send of sends) {
    if (send.outcome !== 'acked' || send.offset < 0) continue
    const log = send.log!
    const last = before.get(log)
    before.set(log, send)
    if (last === undefined) continue
    const text = `${last.sent.value} is at ${last.offset}, ${send.sent.value} at ${send.offset}`
    const skipped = log.places.get(send.offset)!.rank - log.places.get(last.offset)!.rank - 1
    const name = skipped < 0 ? 'int-nonmonotonic-send' : 'int-send-skip'
    if (skipped !== 0) findings.add(name, `${log.name}: ${text}`, [send.answerIndex])
  }
}

function checkReads(
  { process, index, sends, polled }: TransactionOperation,
  findings: Findings,
): void {
  if (polled === undefined) return
  const own = new Set(sends.map(({ sent }) => sent.value))
  for (const { value } of polled.records) {
    if (!own.has(value)) continue
    const text = `a transaction of ${process} read ${value}, which is one of its own sends`
    findings.add('precommitted-read', text, [index, polled.index])
  }
}
