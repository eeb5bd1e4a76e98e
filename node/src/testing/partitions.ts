// Which machines of a test cluster cannot reach each other: sides that were parted stay so, also for
// machines that come later, until `heal`. The network itself knows single paths only.
import type { SimulatedNetwork } from '../simulation/simulated-network.ts'

interface Partition {
  readonly side: readonly string[]
  /** Absent: everybody else. */
  readonly others: readonly string[] | undefined
}

export class Partitions {
  readonly #network: SimulatedNetwork
  #partitions: Partition[] = []
  readonly #machines: string[] = []

  constructor(network: SimulatedNetwork) {
    this.#network = network
  }

  /** A machine is there now. */
  add(name: string): void {
    this.#machines.push(name)
    this.#apply()
  }

  /** Nothing passes between the sides until `end` or `heal`. */
  begin(side: readonly string[], others: readonly string[] | undefined): Partition {
    const partition = { side, others }
    this.#partitions.push(partition)
    this.#apply()
    return partition
  }

  end(partition: Partition): void {
    this.#partitions = this.#partitions.filter((each) => each !== partition)
    this.#network.healAll()
    this.#apply()
  }

  heal(): void {
    this.#partitions = []
    this.#network.healAll()
  }

  #apply(): void {
    for (const { side, others } of this.#partitions) {
      const rest = others ?? this.#machines.filter((name) => !side.includes(name))
      for (const one of side) for (const other of rest) this.#network.cut(one, other)
    }
  }
}
