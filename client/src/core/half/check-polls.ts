// Keeps a poll of one member at every node of the cluster, so that whichever comes to lead a partition knows
// that the member lives. A cluster that cannot hold records yet is asked again until it can. Previous stop:
// half-member.ts; next stop: check-poll.ts.
import { checkLimits, type NodeAddress } from '@quorate/protocol'
import type { CoreParts } from '../delivery.ts'
import { Alarm } from '../group/alarm.ts'
import type { ClusterClock } from '../transact/cluster-clock.ts'
import { CheckPoll, type PollOwner } from './check-poll.ts'

export class CheckPolls {
  readonly #parts: CoreParts
  readonly #clock: ClusterClock
  readonly #owner: PollOwner
  readonly #byAddress = new Map<string, CheckPoll>()
  readonly #pause: Alarm
  #isSearching = false
  #closed = false

  constructor(parts: CoreParts, clock: ClusterClock, { introduce, replied }: PollOwner) {
    this.#parts = parts
    this.#clock = clock
    this.#pause = new Alarm(parts.environment.host, () => this.wake())
    this.#owner = {
      introduce,
      replied: (reply, poll) => {
        this.#follow(reply.nodes, poll)
        replied(reply, poll)
      },
    }
  }

  /** At the start, and when a link has opened or closed. */
  wake(): void {
    const { connections, environment } = this.#parts
    const { host } = environment
    const polls = [...this.#byAddress.values()]
    for (const poll of polls) poll.wake()
    if (this.#isSearching || polls.some(({ address }) => connections.isOpen(address))) return
    this.#isSearching = true
    const untilMs = host.monotonicMs() + checkLimits.pollMs
    this.#clock.whenKnown(untilMs, (error) => {
      this.#isSearching = false
      if (this.#closed) return
      if (error === undefined) this.#follow(this.#clock.nodes)
      this.#pause.at(untilMs)
    })
  }

  close(): void {
    this.#closed = true
    this.#pause.clear()
    for (const poll of this.#byAddress.values()) poll.close(true)
    this.#byAddress.clear()
  }

  /** A list may be old, so a node that answers is only left when it does not name its own address. */
  #follow(nodes: readonly NodeAddress[], teller?: CheckPoll): void {
    for (const [address, poll] of this.#byAddress) {
      if (nodes.some((node) => node.address === address)) continue
      if (poll !== teller && this.#parts.connections.isOpen(address)) continue
      poll.close(false)
      this.#byAddress.delete(address)
    }
    for (const { address } of nodes) {
      if (this.#byAddress.has(address)) continue
      const poll = new CheckPoll(this.#parts, address, this.#owner)
      this.#byAddress.set(address, poll)
      poll.wake()
    }
  }
}
