// Where the machine of a replica comes from: nothing, its newest checkpoint, or a state that a peer
// sends. Holds a machine while it is built and until the replica takes it. Previous stop:
// replica-shell.ts; next: state-intake.ts.
import type { LogPoint } from '@quorate/raft'
import type { CheckpointSlice, FrozenState, StoredCheckpoint } from '../storage/storage.ts'
import { StateIntake, type StateReader, type StateSink } from './state-intake.ts'

/** Between a kind of machine and the bytes of its state. */
export interface StateCodec<Machine> {
  /** Before the first entry. */
  emptyMachine(): Machine
  stateReader(): StateReader<Machine>
  /** Its state of this moment, whatever is applied while that is written. */
  freeze(machine: Machine): FrozenState
}

export class MachineBuilder<Machine extends { readonly applied: LogPoint }> {
  readonly #codec: StateCodec<Machine>
  #ofCheckpoint: StateIntake<Machine> | undefined
  #ofSnapshot: Machine | undefined

  constructor(codec: StateCodec<Machine>) {
    this.#codec = codec
  }

  /** What storage reads while it recovers the replica. */
  read({ offset, data }: CheckpointSlice): void {
    if (offset === 0) this.#ofCheckpoint = new StateIntake(this.#codec.stateReader())
    this.#ofCheckpoint!.take(data)
  }

  /** Throws a QuorateError when what was read is no state. */
  recovered(checkpoint: StoredCheckpoint | undefined): Machine {
    const intake = this.#ofCheckpoint
    this.#ofCheckpoint = undefined
    return checkpoint === undefined ? this.#codec.emptyMachine() : intake!.machine()
  }

  /** A `checkpoint` is only written; the machine of a `snapshot` is kept for `installed`. */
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

  installed(): Machine {
    const machine = this.#ofSnapshot!
    this.#ofSnapshot = undefined
    return machine
  }
}
