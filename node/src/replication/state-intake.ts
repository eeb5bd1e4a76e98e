// Builds a replica's state machine from its encoded state as the bytes arrive, from a checkpoint or from a peer, so
// that the bytes need not all be buffered. A parse error is reported only at the end, inside the replica's actor. The
// bytes come from storage, snapshot-intake.ts or state-fetch.ts.
import { QuorateError } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { required } from '../observe/invariants.ts'
import { sameChain } from '../storage/log/chain.ts'
import type { CheckpointSlice, FrozenState, StoredCheckpoint } from '../storage/storage.ts'

/** Parses a state. Both methods throw QUORATE_STORAGE_DAMAGED or QUORATE_FORMAT_VERSION for invalid bytes. */
export interface StateReader<Machine> {
  /** Parses the next piece of the encoded state. A piece can have any size. */
  read(bytes: Uint8Array): void
  finish(): Machine
}

/** Receives the encoded state of a state machine from a peer, piece by piece. */
export interface StateSink {
  take(bytes: Uint8Array): void
  /**
   * Returns the state to save as a checkpoint, or undefined if the bytes are not a valid state for log position `at`.
   */
  finish(at: LogPoint): FrozenState | undefined
}

export class StateIntake<Machine extends { readonly applied: LogPoint }> {
  readonly #reader: StateReader<Machine>
  #failure: { readonly thrown: unknown } | undefined

  constructor(reader: StateReader<Machine>) {
    this.#reader = reader
  }

  /**
   * Parses the next piece of the state. This can run inside a storage callback, so it never throws. A parse error is
   * thrown later by `machine()`.
   */
  take(bytes: Uint8Array): void {
    try {
      if (this.#failure === undefined) this.#reader.read(bytes)
    } catch (thrown) {
      this.#failure = { thrown }
    }
  }

  /** Returns the state machine built from the bytes. Rethrows any error that occurred while they were parsed. */
  machine(): Machine {
    if (this.#failure !== undefined) throw this.#failure.thrown
    return this.#reader.finish()
  }

  /**
   * Returns the state machine built from the bytes, or undefined if they are not a valid state for log position `at`.
   */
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

/** Converts between one kind of machine and the bytes of its state. */
export interface StateCodec<Machine> {
  /** Returns a state machine to which no entry has been applied yet. */
  emptyMachine(): Machine
  stateReader(): StateReader<Machine>
  /** Captures the current state. Entries that are applied while it is being written do not affect it. */
  freeze(machine: Machine): FrozenState
}

/**
 * Builds a replica's state machine: an empty one, one from its newest checkpoint, or one from a state that a peer
 * sends. The builder keeps the machine until the replica asks for it.
 */
export class MachineBuilder<Machine extends { readonly applied: LogPoint }> {
  readonly #codec: StateCodec<Machine>
  #ofCheckpoint: StateIntake<Machine> | undefined
  #ofSnapshot: Machine | undefined

  constructor(codec: StateCodec<Machine>) {
    this.#codec = codec
  }

  /** Takes a slice of the checkpoint that storage reads while it recovers the replica. */
  read({ offset, data }: CheckpointSlice): void {
    if (offset === 0) this.#ofCheckpoint = new StateIntake(this.#codec.stateReader())
    required(this.#ofCheckpoint, 'a checkpoint is read from its first byte').take(data)
  }

  /** Returns the recovered machine. Throws a QuorateError if the checkpoint is not a valid state. */
  recovered(checkpoint: StoredCheckpoint | undefined): Machine {
    const intake = this.#ofCheckpoint
    this.#ofCheckpoint = undefined
    if (checkpoint === undefined) return this.#codec.emptyMachine()
    return required(intake, 'storage has read the checkpoint that it recovers').machine()
  }

  /**
   * Returns a sink that parses a state sent by a peer. For a `snapshot`, the resulting machine is kept until
   * `installed` returns it. For a `checkpoint`, the machine only serves to validate the state.
   */
  sink(purpose: 'checkpoint' | 'snapshot'): StateSink {
    const intake = new StateIntake(this.#codec.stateReader())
    return {
      take: (bytes) => intake.take(bytes),
      finish: (at) => {
        const machine = intake.machineAt(at)
        if (purpose === 'snapshot') this.#ofSnapshot = machine
        return machine && this.#codec.freeze(machine)
      },
    }
  }

  /** Hands over the machine of a snapshot. Its sink must have finished with a valid state. */
  installed(): Machine {
    const machine = required(this.#ofSnapshot, 'a snapshot is parsed before it is installed')
    this.#ofSnapshot = undefined
    return machine
  }
}
