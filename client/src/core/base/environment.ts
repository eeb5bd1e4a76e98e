// The dependencies of the client's core: time, scheduling, randomness and links. The core is
// synchronous and uses nothing else, so the simulator can run it unchanged. The real
// implementations are in host.io.ts and byte-link.ts.
import type { Host, Random } from '@quorate/actors'
import type { ErrorCode } from '@quorate/protocol'
import type { ClientLimits } from '../../common/limits.ts'
import type { Tracing } from '../../tracing/tracing.ts'
import type { LinkOpener } from '../../transport/link.ts'
import type { ClientProbe } from './probes.ts'

/** The time that the event loop has spent active and idle since the process started. */
export interface LoopTimes {
  readonly activeMs: number
  readonly idleMs: number
}

/** Diagnostics that only a real process, not a simulated one, can provide: call stacks and event loop usage. */
export interface Insight {
  /**
   * Captures the stack at which the program called the library. The returned function formats it on demand.
   */
  callStack(): () => string
  loopTimes(): LoopTimes
  /**
   * Calls `blocked` with the stack whenever the event loop is blocked, until the returned function is called.
   */
  sampleLoop(blocked: (stack: string) => void): () => void
}

export interface CoreEnvironment {
  readonly host: Host
  readonly random: Random
  readonly opener: LinkOpener
  readonly limits: ClientLimits
  readonly probe: ClientProbe
  /** Emits a warning about a problem that does not make any call fail, but that the user should know about. */
  readonly warn: ((code: ErrorCode, text: string) => void) | undefined
  /** The host name and process id, which are shown in the list of a group's members. */
  readonly processName?: string | undefined
  readonly insight?: Insight | undefined
  /** Creates OpenTelemetry spans. The core never calls it, and only passes it on to the public API. */
  readonly tracing?: Tracing | undefined
}
