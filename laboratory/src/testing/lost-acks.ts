// Chooses faults that lose the acknowledgements of handled messages. A handler that is not idempotent goes
// wrong only if a fault occurs between its return and the commit of its acknowledgement. That window lasts
// only a few milliseconds, so faults at random times rarely hit it. chaos.ts therefore runs a scenario again
// with these faults, and fault-runner.ts injects them.
import { type Fault, type FaultKind, faultKinds } from './fault.ts'
import type { FaultOptions } from './fault-arbitrary.ts'

/**
 * A message whose handler has returned, or whose `ack()` was called, but whose acknowledgement has not been
 * sent yet.
 */
export interface FinishedMessage {
  /** The process, or the client of the test, that handled the message. */
  readonly machine: string
  readonly role: 'process' | 'client'
  /** Identifies the message and its group. It stays the same when the message is redelivered. */
  readonly key: string
}

/** The number of initial runs of a chaos test that are repeated with faults that lose acknowledgements. */
export const repeatedRuns = 5
const faultsPerRun = 3

/**
 * How long each kind of fault lasts. A network partition must outlast the 2 s after which a disconnected
 * client gives up its session and its unsent acknowledgements.
 */
const lastsMs = { crash: 100, partition: 3_000 } as const

/**
 * Returns faults that lose the acknowledgements of up to three messages. `finished` lists the messages of an
 * earlier run, in order. To spread the faults, the list is divided into 15 equal parts, and five consecutive
 * seeds together target one message in each part. Returns no faults if the list is empty, or if no kind in
 * `kinds` can lose an acknowledgement.
 */
export function lostAckFaults(
  finished: readonly FinishedMessage[],
  seed: number,
  { kinds = faultKinds, most = faultsPerRun }: FaultOptions,
): Fault[] {
  if (finished.length === 0) return []
  const partLength = finished.length / (repeatedRuns * faultsPerRun)
  const positions = Array.from({ length: Math.min(most, faultsPerRun) }, (_, number) => {
    const part = number * repeatedRuns + (seed % repeatedRuns)
    return Math.floor(part * partLength) + (seed % Math.max(1, Math.floor(partLength)))
  })
  return [...new Set(positions)].flatMap((position) => {
    const fault = kindFor(finished[position]!, kinds)
    if (fault === undefined) return []
    return { atMs: 0, fault, target: `handler:${position}`, forMs: lastsMs[fault] }
  })
}

/**
 * Chooses the kind of fault that loses this message's acknowledgement. It prefers a crash, which also clears
 * the handler's memory.
 */
function kindFor(
  { role }: FinishedMessage,
  kinds: readonly FaultKind[],
): keyof typeof lastsMs | undefined {
  if (role === 'process' && kinds.includes('crash')) return 'crash'
  return kinds.includes('partition') ? 'partition' : undefined
}
