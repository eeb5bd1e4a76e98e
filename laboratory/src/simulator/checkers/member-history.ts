// Remembers which members a group has had, with which settings and for how long. From that it derives which
// records the cluster may filter out, which rate limit applies, and which settings the group must have at the
// end. It knows only what the simulated consumers did, and never what the cluster has stored.
import { accepts, type Version } from '../plan/plan-features.ts'

/** One consumer, from its call of `consume` to its end. All times are simulated milliseconds. */
export interface MemberIncarnation {
  readonly version: Version
  readonly joinMs: number
  /**
   * Whether all nodes had feature level 6 when the member joined. From that level on, the cluster remembers
   * each member's settings.
   */
  readonly joinedAtLevel: boolean
  /**
   * Whether all nodes had feature level 8 when the member joined. From that level on, the cluster protects the member's
   * filter even if it is replaced after the member has left.
   */
  readonly isAlwaysProtected: boolean
  /** When the member's join was answered. This field and the following times are Infinity until their event occurs. */
  startedMs: number
  /** When every node had applied the member's join and had reached the latest feature level. */
  knownMs: number
  /** When the member began to close, or its process died. */
  leftMs: number
  /** When the operator began to remove the group. From then on, the cluster may have forgotten the member. */
  removedMs: number
}

export class MemberHistory {
  readonly incarnations: MemberIncarnation[] = []

  join(
    version: Version,
    joinMs: number,
    joinedAtLevel: boolean,
    isAlwaysProtected = false,
  ): MemberIncarnation {
    const notYet = { startedMs: Infinity, knownMs: Infinity, leftMs: Infinity, removedMs: Infinity }
    const incarnation = { version, joinMs, joinedAtLevel, isAlwaysProtected, ...notYet }
    this.incarnations.push(incarnation)
    return incarnation
  }

  get live(): readonly MemberIncarnation[] {
    return this.incarnations.filter(({ leftMs }) => leftMs === Infinity)
  }

  /**
   * Whether the group's final settings can be predicted. They cannot if any member joined below feature level
   * 6, because at those levels the most recent join determines the settings even after that member has left.
   */
  get isPredictable(): boolean {
    return this.incarnations.every(({ joinedAtLevel }) => joinedAtLevel)
  }

  get haveDisagreed(): boolean {
    return this.incarnations.some(({ version }) => !isSame(version, this.incarnations[0]!.version))
  }

  /**
   * Records that the group is removed at `sinceMs`. From then on, the cluster need not keep the records that
   * match its members' filters.
   */
  removed(sinceMs: number): void {
    for (const incarnation of this.incarnations)
      incarnation.removedMs = Math.min(incarnation.removedMs, sinceMs)
  }

  someAccepts(region: string): boolean {
    return this.incarnations.some(({ version }) => accepts(version, region))
  }

  someRejects(region: string): boolean {
    return this.incarnations.some(({ version }) => !accepts(version, region))
  }

  /**
   * Finds a member whose filter accepts `region`, among those that the cluster must have known about since
   * `sinceMs`. If there is one, the cluster must not filter out a record of that region after this time.
   */
  protectorOf(region: string, sinceMs: number): MemberIncarnation | undefined {
    return this.incarnations.find(
      (incarnation) =>
        accepts(incarnation.version, region) &&
        incarnation.knownMs <= sinceMs &&
        incarnation.removedMs === Infinity &&
        this.#isRemembered(incarnation) &&
        (incarnation.isAlwaysProtected || this.#overlapsSuccessor(incarnation)),
    )
  }

  /** Whether all members that accept `region` had left before their filter was replaced, as in a rolled back deploy. */
  isRolledBack(region: string): boolean {
    const accepting = this.incarnations.filter(({ version }) => accepts(version, region))
    return accepting.length > 0 && !accepting.some((each) => this.#overlapsSuccessor(each))
  }

  #overlapsSuccessor(incarnation: MemberIncarnation): boolean {
    return incarnation.leftMs === Infinity || this.#wasDisplaced(incarnation)
  }

  /**
   * Returns the periods in which a member asked for a rate limit. Nodes may learn of a changed limit at
   * different times, so a period's `rate` is the sum of all distinct rates requested before the period ended.
   */
  limitedPeriods(): { readonly fromMs: number; readonly toMs: number; readonly rate: number }[] {
    const limiting = this.incarnations.filter(
      (incarnation) => incarnation.version.rate > 0 && this.#isRemembered(incarnation),
    )
    return limiting.map(({ knownMs, leftMs, removedMs }) => {
      const toMs = Math.min(leftMs, removedMs)
      const earlier = this.incarnations.filter(({ joinMs }) => joinMs <= toMs)
      const rates = new Set(earlier.map(({ version }) => version.rate))
      return { fromMs: knownMs, toMs, rate: [...rates].reduce((sum, rate) => sum + rate, 0) }
    })
  }

  /**
   * Returns the settings that the group is allowed to have at the end. Among the settings that live members
   * use, the most recently requested ones win. If two joins overlapped, either may count as the more recent.
   * If the winning settings have no rate limit, the group keeps a limit that another live member asks for.
   */
  finalVersions(): readonly Version[] {
    const { live } = this
    const newestMs = Math.max(...live.map(({ joinMs }) => joinMs))
    const rates = live.map(({ version }) => version.rate).filter((rate) => rate > 0)
    const mayBeNewest = ({ version }: MemberIncarnation): boolean =>
      this.incarnations.some(
        (incarnation) => isSame(incarnation.version, version) && incarnation.startedMs >= newestMs,
      )
    return live.filter(mayBeNewest).flatMap(({ version }) => {
      const keepsRate = version.rate === 0 && rates.length > 0
      return keepsRate ? rates.map((rate) => ({ ...version, rate })) : [version]
    })
  }

  /**
   * Whether the cluster must still know the member's settings. Below feature level 6, a join with other
   * settings overwrites them.
   */
  #isRemembered({ joinedAtLevel, version }: MemberIncarnation): boolean {
    return (
      joinedAtLevel ||
      this.incarnations.every(
        (incarnation) => incarnation.joinedAtLevel || isSame(incarnation.version, version),
      )
    )
  }

  /**
   * Whether a live member replaced this member's filter while this member was running, and no member has
   * asked for that filter since. The cluster keeps the records that match such a filter for ten minutes after
   * the member has left, which is longer than any plan runs.
   */
  #wasDisplaced({ version, knownMs, leftMs }: MemberIncarnation): boolean {
    const alike = this.incarnations.filter(
      (incarnation) => incarnation.version.filter === version.filter,
    )
    const lastMs = Math.max(knownMs, ...alike.map(({ startedMs }) => startedMs))
    return this.live.some(({ joinMs, startedMs }) => lastMs < joinMs && startedMs <= leftMs)
  }
}

function isSame(one: Version, other: Version): boolean {
  return one.rate === other.rate && one.filter === other.filter && one.attempts === other.attempts
}
