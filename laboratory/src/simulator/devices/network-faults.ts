// Holds the current faults of the simulated network: which paths are blocked or slow, which hosts
// refuse connections, and how often each kind of fault took effect. A path leads from one host to
// another, and the way back is a separate path. simulated-network.ts changes this state, and
// simulated-link.ts consults it before each step.

import { textHash } from '@quorate/actors/testing'

const networkFaults = [
  /** A path is cut. Bytes and new connections wait, and links break after a while. */
  'cut',
  /** A host is cut off from all others. */
  'isolate',
  /** Bytes are held back for a while, but never lost. */
  'stall',
  /** Bytes take longer than usual. */
  'delay',
  /** The bandwidth of a path is low. */
  'slow',
  /** Bytes arrive in arbitrary pieces. */
  'split',
  /** A connection was refused although the host was listening. */
  'refuse',
  /** A link was reset. */
  'reset',
  /** A reset or a crash cut off the bytes in flight, so that only some of them arrived. */
  'half-sent',
  /** A link ended because the path was cut for too long. */
  'broken',
  /** A host with links crashed. */
  'crash',
  /** A message between nodes was lost although its link stayed up. See message-faults.ts. */
  'message-lost',
  /** A message was held back, and others overtook it. */
  'message-late',
  /** Messages arrived out of order. */
  'message-reordered',
  /** A message arrived twice. */
  'message-twice',
  /** A message arrived again much later. */
  'message-replayed',
  /** A message arrived again after more than half a minute. */
  'message-replayed-old',
] as const
export type NetworkFault = (typeof networkFaults)[number]

/** One fault from its start to its end. It is counted once, and only if it affected any traffic. */
export interface FaultEpisode {
  readonly kind: NetworkFault
  effective: boolean
}

export interface DelaySetting {
  /** The time that is added to the latency of each segment. */
  readonly extraMs: number
  /** The upper bound of a further random delay for each segment. */
  readonly jitterMs: number
}

/** One direction between two hosts, with its current faults. The object lasts for the whole simulation. */
export class NetworkPath {
  readonly from: string
  readonly to: string
  /** The prefix `network/FROM>TO` of the keys of this path's random numbers. */
  readonly purpose: string
  readonly latencyPurpose: string
  readonly splitPurpose: string
  /** Identifies this path in `Simulation.hash`, which is used to check determinism. */
  readonly hash: number
  cut: FaultEpisode | undefined
  stall: FaultEpisode | undefined
  slow: { readonly bytesPerMs: number; readonly episode: FaultEpisode } | undefined
  delay: { readonly setting: DelaySetting; readonly episode: FaultEpisode } | undefined
  split: { readonly perMille: number; readonly episode: FaultEpisode } | undefined
  /** The time by which all bytes sent so far will have left the sender. */
  freeAtMs = 0

  constructor(from: string, to: string) {
    this.from = from
    this.to = to
    this.purpose = `network/${from}>${to}`
    this.latencyPurpose = `${this.purpose}/latency`
    this.splitPurpose = `${this.purpose}/split`
    this.hash = textHash(this.purpose)
  }

  /** Ends all faults of this path. */
  heal(): void {
    this.cut = undefined
    this.stall = undefined
    this.slow = undefined
    this.delay = undefined
    this.split = undefined
  }
}

export class NetworkFaults {
  readonly counters: Record<NetworkFault, number>
  /** The paths, by source and then by destination. */
  readonly #paths = new Map<string, Map<string, NetworkPath>>()
  readonly #isolated = new Map<string, FaultEpisode>()
  readonly #refusing = new Map<string, FaultEpisode>()

  constructor() {
    this.counters = Object.fromEntries(networkFaults.map((kind) => [kind, 0])) as Record<
      NetworkFault,
      number
    >
  }

  path(from: string, to: string): NetworkPath {
    let paths = this.#paths.get(from)
    if (paths === undefined) {
      paths = new Map()
      this.#paths.set(from, paths)
    }
    let path = paths.get(to)
    if (path === undefined) {
      path = new NetworkPath(from, to)
      paths.set(to, path)
    }
    return path
  }

  /** Returns the paths whose bandwidth a fault has reduced. */
  slowPaths(): NetworkPath[] {
    const paths = [...this.#paths.values()].flatMap((each) => [...each.values()])
    return paths.filter(({ slow }) => slow !== undefined)
  }

  /** Returns the fault that blocks the path now, or undefined if the path is free. */
  holding({ from, to, cut, stall }: NetworkPath): FaultEpisode | undefined {
    if (cut !== undefined) return cut
    if (this.#isolated.size > 0 && from !== to) {
      const isolated = this.#isolated.get(from) ?? this.#isolated.get(to)
      if (isolated !== undefined) return isolated
    }
    return stall
  }

  refusing(host: string): FaultEpisode | undefined {
    return this.#refusing.get(host)
  }

  isolate(host: string): void {
    if (!this.#isolated.has(host)) this.#isolated.set(host, episode('isolate'))
  }

  rejoin(host: string): void {
    this.#isolated.delete(host)
  }

  refuse(host: string, refuses: boolean): void {
    if (!refuses) this.#refusing.delete(host)
    else if (!this.#refusing.has(host)) this.#refusing.set(host, episode('refuse'))
  }

  /** Ends all faults, but keeps the counters. */
  clear(): void {
    for (const paths of this.#paths.values()) for (const path of paths.values()) path.heal()
    this.#isolated.clear()
    this.#refusing.clear()
  }

  tookEffect(fault: FaultEpisode): void {
    if (fault.effective) return
    fault.effective = true
    this.count(fault.kind)
  }

  count(kind: NetworkFault): void {
    this.counters[kind] += 1
  }
}

export function episode(kind: NetworkFault): FaultEpisode {
  return { kind, effective: false }
}
