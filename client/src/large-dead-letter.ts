// A dead letter whose record no JSON reply can hold: the record is read from its partition or from
// `$dlq.<group>`, as a stream would read it. Previous stop: group-admin.ts.
import {
  type DeadLetter,
  deadLetterContent,
  decodeLetterCopy,
  letterTopicName,
  QuorateError,
} from '@quorate/protocol'
import type { ClientCore } from './core/client-core.ts'
import { RecordStream, readerSettings } from './stream.ts'
import { topic } from './topic.ts'

/** Undefined: retention has taken it since it was listed. */
export async function withContent(
  core: ClientCore,
  letter: DeadLetter,
  copyOffset: number | undefined,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<DeadLetter | undefined> {
  const { host } = core.environment
  const { id, partition, offset, timestampMs } = letter
  const hasMoved = copyOffset !== undefined
  const source = topic(hasMoved ? letterTopicName(letter.group) : letter.topic, { codec: 'bytes' })
  const from = hasMoved ? { partition: 0, offset: copyOffset } : { partition, offset }
  const settings = readerSettings(source.name, { from, until: 'end', maxBufferedBytes: 65_536 })
  const stream = new RecordStream(
    core,
    source,
    { ...settings, givesExpired: true },
    signal,
    () => {},
  )
  const timer = host.setTimer(() => stream.fail(new QuorateError('QUORATE_TIMEOUT', id)), timeoutMs)
  try {
    const { value: record } = await stream.next()
    if (record === undefined) return undefined
    const { keyBytes: key, value, rawHeaders: headers } = record
    const stored = { offset, timestampMs, key, value, headers }
    return { ...letter, ...deadLetterContent(hasMoved ? decodeLetterCopy(stored).record : stored) }
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'QUORATE_OFFSET_OUT_OF_RANGE')
      return undefined
    throw error
  } finally {
    host.clearTimer(timer)
    await stream.close()
  }
}
