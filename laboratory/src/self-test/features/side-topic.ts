// The second topic of a fault plan with held records. Transactions span both topics, and the plan
// may delete and recreate this one while they run. Each request is repeated until its outcome is
// known.

import type { Struck } from '../../simulator/cluster/struck.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

export const sideTopicName = 'aside'

const askAgainMs = 500
const callOptions = { deadlineMs: 5_000, repeatable: false }

export class SideTopic {
  readonly #client: SimulatedClient
  readonly #replicas: number
  /** The queue of requests. The first one is in progress. */
  readonly #wishes: ('create' | 'delete')[] = []

  constructor(client: SimulatedClient, replicas: number) {
    this.#client = client
    this.#replicas = replicas
  }

  get idle(): boolean {
    return this.#wishes.length === 0
  }

  create(): void {
    if (this.#wishes.push('create') === 1) this.#ask()
  }

  delete(): Struck {
    if (this.#wishes.push('delete') === 1) this.#ask()
    return { undo: () => this.create() }
  }

  #ask(): void {
    const verb = this.#wishes[0]
    if (verb === undefined) return
    const body = verb === 'create' ? { partitions: 1, replicas: this.#replicas } : undefined
    this.#client.call(verb, sideTopicName, body, callOptions, (_reply, error) => {
      const isOpen = error !== undefined && (error.retriable || error.outcome === 'unknown')
      if (isOpen) {
        this.#client.host.setTimer(() => this.#ask(), askAgainMs)
        return
      }
      this.#wishes.shift()
      this.#ask()
    })
  }
}
