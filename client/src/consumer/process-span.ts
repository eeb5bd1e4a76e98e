// The consumer span of one attempt, which covers decoding, the handler and the transaction of a store. For a single
// message it is a child of the producer span. A batch has many producer spans, so it only links to them.
import type { Lease, Work } from '../core/group/lease.ts'
import { isLater } from '../records/topic.ts'
import type { Attributes } from '../tracing/api.ts'
import { ProcessSpan, type StartedSpan, type Tracing } from '../tracing/tracing.ts'

export interface TracedConsumer {
  readonly tracing: Tracing
  readonly group: string
  /** The topic or pattern that was passed to `consume`. */
  readonly topic: string
  readonly isBatch: boolean
}

/**
 * Runs an attempt in a new span. Returns or throws what `run` does, but returns any thenable as a promise. It must be
 * called in a context from `captureDetached`.
 */
export function traceAttempt(consumer: TracedConsumer, work: Work, run: () => unknown): unknown {
  const { tracing } = consumer
  const started = start(consumer, work.leases)
  if (started === undefined) return run()
  const span = new ProcessSpan(tracing, started)
  const threw = (thrown: unknown): void => {
    span.failed(thrown)
    span.end()
  }
  work.span = span
  try {
    const result = tracing.within(started.context, () => {
      const returned = run()
      // A query builder runs its query each time that `then` is called, so call it only once.
      return isLater(returned) ? Promise.resolve(returned) : returned
    })
    if (isLater(result)) result.then(() => span.end(), threw)
    else span.end()
    return result
  } catch (thrown) {
    threw(thrown)
    throw thrown
  }
}

function start(consumer: TracedConsumer, leases: readonly Lease[]): StartedSpan | undefined {
  const { tracing, group, isBatch } = consumer
  const base = tracing.active()
  if (base === undefined) return undefined
  const messages = leases.map((lease) => {
    const { topic, partition, record } = lease.original
    const attributes: Attributes = {
      'messaging.destination.name': topic,
      'messaging.destination.partition.id': String(partition),
      'messaging.message.id': lease.id,
      'messaging.quorate.attempt': lease.taken.attempt,
    }
    return { topic, attributes, ...tracing.extract(base, record.headers) }
  })
  const links = messages.flatMap(({ sender, attributes }) =>
    sender === undefined ? [] : [{ context: sender, ...(isBatch && { attributes }) }],
  )
  const first = messages[0]!
  const topic = messages.every((each) => each.topic === first.topic) ? first.topic : consumer.topic
  const own = isBatch ? { 'messaging.batch.message_count': leases.length } : first.attributes
  return tracing.start('process', topic, {
    attributes: { 'messaging.consumer.group.name': group, ...own },
    parent: isBatch ? base : (first.context ?? base),
    links,
  })
}
