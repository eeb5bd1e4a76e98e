// Pairs the events of a history into operations: sends with their outcomes, the reads of each
// process, queries for end offsets and register calls. It takes the events one at a time without
// keeping them, and throws a `HistoryError` if they contradict each other.
import {
  type Acknowledgement,
  type Answers,
  type Excuse,
  HistoryError,
  type HistoryEvent,
  type HistoryFunction,
  type HistoryHeader,
  type HistoryPartition,
  type PolledRecord,
  type ReadAssignment,
  type RegisterCall,
  type RegisterValue,
  type SendAnswer,
  type SentRecord,
} from './event.ts'
import type { HistoryOperation, SendFacts, SendOutcome } from './log.ts'

export interface Poll {
  readonly kind: 'poll'
  /** The index of the event that returned the records. */
  readonly index: number
  /** The index of the invocation, or -1 if the records were pushed to the client. */
  readonly invokeIndex: number
  readonly invokedMs: number
  readonly records: readonly PolledRecord[]
  readonly group: string | undefined
}

export interface AckOperation extends HistoryOperation {
  readonly ack: Acknowledgement
  outcome: SendOutcome
}

/** A transaction. Its sends are also listed in `Operations.sends`, with the transaction's index. */
export interface TransactionOperation extends HistoryOperation {
  readonly sends: readonly SendFacts[]
  /** The records that were polled inside the transaction. */
  polled: Poll | undefined
}

export interface AssignOperation extends HistoryOperation {
  readonly kind: 'assign'
  readonly assignment: ReadAssignment
  done: boolean
}

export interface EndQuery extends HistoryOperation {
  readonly of: HistoryPartition
  /** The end offset that was reported, or -1 if there was no answer. */
  offset: number
}

export interface RegisterOperation extends HistoryOperation {
  readonly call: RegisterCall
  outcome: SendOutcome
  value: RegisterValue | undefined
}

type Pending =
  | { readonly f: 'send'; readonly operation: SendFacts }
  | { readonly f: 'poll'; readonly operation: HistoryOperation }
  | { readonly f: 'assign'; readonly operation: AssignOperation }
  | { readonly f: 'end'; readonly operation: EndQuery }
  | { readonly f: 'register'; readonly operation: RegisterOperation }
  | { readonly f: 'ack'; readonly operation: AckOperation }
  | { readonly f: 'transaction'; readonly operation: TransactionOperation }

export class Operations {
  readonly header: HistoryHeader
  readonly sends: SendFacts[] = []
  readonly byValue = new Map<string, SendFacts>()
  /** The assignments and polls of each process, in order. */
  readonly readers = new Map<string, (Poll | AssignOperation)[]>()
  readonly ends: EndQuery[] = []
  readonly registers: RegisterOperation[] = []
  readonly acks: AckOperation[] = []
  readonly transactions: TransactionOperation[] = []
  readonly excuses: { readonly index: number; readonly excuse: Excuse }[] = []
  readonly #partitions: ReadonlyMap<string, number>
  readonly #open = new Map<number, Pending>()
  #index = 0
  #timeMs = Number.NEGATIVE_INFINITY

  constructor(header: HistoryHeader) {
    this.header = header
    this.#partitions = new Map(header.topics.map(({ topic, partitions }) => [topic, partitions]))
  }

  /** Adds the next event. Throws a `HistoryError` if it contradicts the header or earlier events. */
  add(event: HistoryEvent): void {
    const { index, timeMs } = event
    if (index !== this.#index) refuse(event, `must have the index ${this.#index}`)
    if (timeMs < this.#timeMs)
      refuse(event, `goes back in time from ${this.#timeMs} ms to ${timeMs} ms`)
    this.#index += 1
    this.#timeMs = timeMs
    if (event.type === 'invoke') this.#invoke(event)
    else this.#answer(event)
  }

  #invoke(event: HistoryEvent & { readonly type: 'invoke' }): void {
    const { index, process, timeMs: invokedMs } = event
    const begun = { process, index, invokedMs, answerIndex: -1, answeredMs: Number.NaN }
    switch (event.f) {
      case 'send':
        this.#open.set(index, { f: 'send', operation: this.#send(event, begun, event.value) })
        return
      case 'transaction': {
        const sends = event.value.sends.map((sent) => this.#send(event, begun, sent))
        const operation: TransactionOperation = { ...begun, sends, polled: undefined }
        this.transactions.push(operation)
        this.#open.set(index, { f: 'transaction', operation })
        return
      }
      case 'poll':
        this.#open.set(index, { f: 'poll', operation: begun })
        return
      case 'assign': {
        this.#mustBeReadable(event, event.value)
        const assignment = event.value
        const operation: AssignOperation = { ...begun, kind: 'assign', assignment, done: false }
        this.#read(process, operation)
        this.#open.set(index, { f: 'assign', operation })
        return
      }
      case 'end': {
        this.#mustExist(event, event.value)
        const operation: EndQuery = { ...begun, of: event.value, offset: -1 }
        this.ends.push(operation)
        this.#open.set(index, { f: 'end', operation })
        return
      }
      case 'register': {
        const call = { call: event.value, outcome: 'unknown', value: undefined } as const
        const operation: RegisterOperation = { ...begun, ...call }
        this.registers.push(operation)
        this.#open.set(index, { f: 'register', operation })
        return
      }
      case 'ack': {
        this.#mustExist(event, event.value)
        const operation: AckOperation = { ...begun, ack: event.value, outcome: 'unknown' }
        this.acks.push(operation)
        this.#open.set(index, { f: 'ack', operation })
        return
      }
      case 'excuse':
        for (const partition of event.value.partitions) this.#mustExist(event, partition)
        this.excuses.push({ index, excuse: event.value })
    }
  }

  #mustBeReadable(event: HistoryEvent, { positions, final }: ReadAssignment): void {
    for (const position of positions) {
      this.#mustExist(event, position)
      if (final && position.offset === null)
        refuse(event, 'is a final read, but has no start offset')
    }
  }

  #send(event: HistoryEvent, begun: HistoryOperation, sent: SentRecord): SendFacts {
    const { topic, value, partition } = sent
    this.#mustExist(event, { topic, partition: partition ?? 0 })
    const operation: SendFacts = {
      process: begun.process,
      index: begun.index,
      invokedMs: begun.invokedMs,
      answerIndex: -1,
      answeredMs: Number.NaN,
      sent,
      outcome: 'unknown',
      partition: partition ?? -1,
      offset: -1,
      code: undefined,
      log: undefined,
      place: undefined,
      otherPlaces: undefined,
      readAt: -1,
      inFinal: false,
    }
    if (this.byValue.has(value))
      refuse(event, `repeats the value ${value}; each sent value must be unique`)
    this.byValue.set(value, operation)
    this.sends.push(operation)
    return operation
  }

  #answer(event: Exclude<HistoryEvent, { readonly type: 'invoke' }>): void {
    const { of, f, process } = event
    if (of === undefined) {
      if (event.f !== 'poll' || event.type !== 'ok')
        refuse(event, 'needs the field "of" with the index of its invocation')
      else this.#polled(event, event.value, { invokeIndex: -1, invokedMs: Number.NaN })
      return
    }
    const pending =
      this.#open.get(of) ?? refuse(event, `answers event ${of}, which is not a pending invocation`)
    const { operation } = pending
    if (pending.f !== f) refuse(event, `answers event ${of}, which invoked ${pending.f}`)
    if (operation.process !== process)
      refuse(event, `answers event ${of}, which belongs to another process`)
    this.#open.delete(of)
    operation.answerIndex = event.index
    operation.answeredMs = event.timeMs
    if (event.type === 'ok') {
      this.#ok(event, pending)
      return
    }
    const outcome = event.type === 'fail' ? 'failed' : 'unknown'
    if (pending.f === 'register' || pending.f === 'ack') pending.operation.outcome = outcome
    for (const send of sendsOf(pending)) {
      send.outcome = outcome
      send.code = event.value.code
      send.answerIndex = event.index
      send.answeredMs = event.timeMs
    }
  }

  #ok(event: HistoryEvent & { readonly type: 'ok' }, pending: Pending): void {
    if (pending.f === 'send') {
      this.#stored(event, pending.operation, event.value as Answers['send'])
    } else if (pending.f === 'transaction') {
      this.#committed(event, pending.operation, event.value as Answers['transaction'])
    } else if (pending.f === 'poll') {
      const { index: invokeIndex, invokedMs } = pending.operation
      this.#polled(event, event.value as Answers['poll'], { invokeIndex, invokedMs })
    } else if (pending.f === 'ack') pending.operation.outcome = 'acked'
    else if (pending.f === 'assign') pending.operation.done = true
    else if (pending.f === 'end') pending.operation.offset = (event.value as Answers['end']).offset
    else {
      const { value } = event.value as Answers['register']
      if (pending.operation.call.do === 'read' && value === undefined)
        refuse(event, 'answers a read without a value')
      pending.operation.outcome = 'acked'
      pending.operation.value = value
    }
  }

  #stored(event: HistoryEvent, send: SendFacts, { partition, offset = -1 }: SendAnswer): void {
    this.#mustExist(event, { topic: send.sent.topic, partition })
    send.outcome = 'acked'
    send.partition = partition
    send.offset = offset
    send.answerIndex = event.index
    send.answeredMs = event.timeMs
  }

  #committed(
    event: HistoryEvent,
    transaction: TransactionOperation,
    { sends: answers, records = [] }: Answers['transaction'],
  ): void {
    const { index, invokedMs, sends } = transaction
    if (answers.length !== sends.length)
      refuse(
        event,
        `must have one result per send: expected ${sends.length}, found ${answers.length}`,
      )
    for (const [each, send] of sends.entries()) this.#stored(event, send, answers[each]!)
    if (records.length === 0) return
    transaction.polled = this.#polled(event, { records }, { invokeIndex: index, invokedMs })
  }

  #polled(
    event: HistoryEvent,
    { records, group }: Answers['poll'],
    asked: Pick<Poll, 'invokeIndex' | 'invokedMs'>,
  ): Poll {
    for (const record of records) this.#mustExist(event, record)
    const poll: Poll = { kind: 'poll', index: event.index, ...asked, records, group }
    this.#read(event.process, poll)
    return poll
  }

  #read(process: string, step: Poll | AssignOperation): void {
    const steps = this.readers.get(process)
    if (steps === undefined) this.readers.set(process, [step])
    else steps.push(step)
  }

  #mustExist(event: HistoryEvent, { topic, partition }: HistoryPartition): void {
    const partitions = this.#partitions.get(topic)
    if (partitions === undefined)
      refuse(event, `refers to topic ${topic}, which the header does not list`)
    else if (partition >= partitions)
      refuse(
        event,
        `refers to ${topic}/${partition}, but the topic's partition count is ${partitions}`,
      )
  }
}

function sendsOf(pending: Pending): readonly SendFacts[] {
  if (pending.f === 'send') return [pending.operation]
  return pending.f === 'transaction' ? pending.operation.sends : []
}

function refuse(
  { index, f }: { readonly index: number; readonly f: HistoryFunction },
  why: string,
): never {
  throw new HistoryError(`event ${index} (line ${index + 2}): ${f} ${why}`)
}
