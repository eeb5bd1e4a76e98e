// The `check` of a program: gives it the half message as a stream would give the record, and takes whatever
// is no decision for `unknown`, with the reason. Previous stop: core/half/half-member.ts.
import { type Decision, decodeBatch, QuorateError } from '@quorate/protocol'
import { invalid, shown } from './arguments.ts'
import { captureContext, refuseGenerator } from './callback.ts'
import type { Asked, Checker } from './core/half/half-member.ts'
import { keptErrorText } from './handler-errors.ts'
import { checkOptions } from './options.ts'
import { type StreamRecord, streamRecord } from './stream-record.ts'
import { issuesText, type Topic } from './topic.ts'

export interface HalfMessageOptions<Value> {
  /** All processes that can answer `check`. 1 to 128 of `A-Z a-z 0-9 . _ -`. */
  readonly producerGroup: string
  /**
   * Asked when nobody knows how the work ended: after a crash, or an error that is no
   * TerminalError. After `'unknown'`, an error, or 10 s without an answer it is asked again later.
   * `'rollback'` must be final: the work must not succeed any more.
   */
  readonly check: (message: HalfMessage<Value>) => Decision | Promise<Decision>
}

/** A record that is stored and that nobody can see yet. */
export interface HalfMessage<Value> extends Omit<StreamRecord<Value>, 'offset'> {
  /** What the work got: look for it in what the work has written. */
  readonly id: string
  /** How often it has been asked, with this time. */
  readonly attempt: number
}

const decisions: readonly Decision[] = ['commit', 'rollback', 'unknown']
const decisionsText = "'commit', 'rollback' or 'unknown'"

/** Throws QUORATE_INVALID_ARGUMENT. */
export function checkerOf<Value>(
  topic: Topic<never, Value>,
  options: HalfMessageOptions<Value>,
): Checker {
  checkOptions('halfMessages', options, { producerGroup: true, check: true })
  const { producerGroup, check } = options
  if (typeof producerGroup !== 'string' || !/^[\w.-]{1,128}$/.test(producerGroup)) {
    throw invalid(`producerGroup is ${shown(producerGroup)}, not 1 to 128 of A-Z a-z 0-9 . _ -`)
  }
  if (typeof check !== 'function') {
    throw invalid(`check is ${shown(check)}, not a function that gives ${decisionsText}`)
  }
  refuseGenerator('check', check)
  const inContext = captureContext()
  const decide = async (asked: Asked): Promise<Decision> =>
    check.call(options, await messageOf(topic, asked))
  return async (asked, answer) => {
    try {
      const decision = await inContext(() => decide(asked))
      if (decisions.includes(decision)) answer(decision)
      else answer('unknown', `check gave ${shown(decision)}, not ${decisionsText}`)
    } catch (thrown) {
      answer('unknown', keptErrorText(thrown))
    }
  }
}

async function messageOf<Value>(
  { name, codec, schema }: Topic<never, Value>,
  { id, partition, attempt, batch }: Asked,
): Promise<HalfMessage<Value>> {
  const record = decodeBatch(batch!)[0]!
  const decoded = record.value === null ? null : codec.decode(record.value)
  const checked = await schema?.['~standard'].validate(decoded)
  if (checked?.issues !== undefined) {
    throw new QuorateError('QUORATE_SCHEMA_INVALID', `${name}: ${issuesText(checked.issues)}`)
  }
  const value = (checked === undefined ? decoded : checked.value) as Value
  const { offset: _offset, topic: _topic, ...fields } = streamRecord(record, name, partition, value)
  return { ...fields, id, attempt }
}
