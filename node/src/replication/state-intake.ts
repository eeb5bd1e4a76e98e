// Builds a machine from the bytes of its state while they arrive, from a checkpoint or from a peer, so
// that they are never in memory as a whole. What the machine cannot read is told at the end, in the
// replica's own turn. Previous stop: storage, snapshot-intake.ts or state-fetch.ts; next: the machine.
import { QuorateError } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { sameChain } from '../storage/log/chain.ts'
import type { FrozenState } from '../storage/storage.ts'

/** Both throw QUORATE_STORAGE_DAMAGED or QUORATE_FORMAT_VERSION for bytes that are no state. */
export interface StateReader<Machine> {
  /** The next bytes, cut anywhere. */
  read(bytes: Uint8Array): void
  finish(): Machine
}

/** Takes a state that a peer sends. */
export interface StateSink {
  take(bytes: Uint8Array): void
  /** What to keep as a checkpoint; undefined when it is not the state of the log there. */
  finish(at: LogPoint): FrozenState | undefined
}

export class StateIntake<Machine extends { readonly applied: LogPoint }> {
  readonly #reader: StateReader<Machine>
  #failure: { readonly thrown: unknown } | undefined

  constructor(reader: StateReader<Machine>) {
    this.#reader = reader
  }

  /** Never throws: it may run in the turn of storage. */
  take(bytes: Uint8Array): void {
    try {
      if (this.#failure === undefined) this.#reader.read(bytes)
    } catch (thrown) {
      this.#failure = { thrown }
    }
  }

  /** Throws as the reader does. */
  machine(): Machine {
    if (this.#failure !== undefined) throw this.#failure.thrown
    return this.#reader.finish()
  }

  /** Undefined when this is not the state of the log there. */
  machineAt(at: LogPoint): Machine | undefined {
    try {
      const machine = this.machine()
      const { index, chain } = machine.applied
      return index === at.index && sameChain(chain, at.chain) ? machine : undefined
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      return undefined
    }
  }
}
