// The fault atlas tracks which data of each shard is still intact on each disk, and decides whether
// one more injected damage stays within the bound that a cluster must survive:
// - Every committed entry keeps an undamaged, fsynced copy.
// - For each entry, the affected voters remain a minority. A voter is affected if its copy of the entry is
//   damaged, if it has lost its Raft term and vote, or if it does not know which entries it has lost.
// damage.ts passes the contents of the disks to the atlas, and asks it about each damage. A fault plan with
// `"damage": "beyond"` may exceed the bound. The cluster must then report what it has lost, and serve the
// rest.
import type { Configuration } from '@quorate/raft'
import type { Copies, IntactCopies, IntactReplica } from '../devices/intact-copies.ts'

/**
 * What a damaged replica has lost. `term` means its Raft term and vote. `extent` means that the replica knows
 * that entries are missing, but not which ones.
 */
type Loss = 'term' | 'extent'

type Images = ReadonlyMap<string, IntactCopies>
/** What each damaged replica has lost, by the name of the replica's directory. */
type Losses = ReadonlyMap<string, Loss>

interface Shard {
  configuration: Configuration
  configurationIndex: number
  /** The node of each replica id. Replica ids are never reused. */
  readonly nodes: Map<number, string>
  /** The chain hashes of the entries that each replica ever held intact, by index. */
  readonly had: Map<number, Map<number, string>>
  /** The chain hashes of entries seen on a quorum, which include all committed ones. */
  readonly committed: Map<number, string>
}

export class FaultAtlas {
  readonly #images = new Map<string, IntactCopies>()
  readonly #shards = new Map<string, Shard>()
  /** What each damaged replica has lost and not yet recovered. Intact replicas have no entry. */
  readonly #lost = new Map<string, Loss>()
  /**
   * For each item that a node stores in two copies, such as its manifest, the newest version seen in both
   * copies. The node relies on never reading an older version. The maps are keyed by node name and then by
   * item name.
   */
  readonly #promised = new Map<string, Map<string, number>>()
  /** The nodes that can no longer start. */
  readonly #out = new Set<string>()
  /**
   * Maps each node that has ever lost its data directory to the incarnation id of the last directory that it
   * lost. A replica that had been assigned to that directory, but not yet created, will never exist.
   */
  readonly #emptied = new Map<string, string>()

  readonly #gainsShards: boolean

  /** `gainsShards` is true if topics are created all the time, on any nodes that still count as up. */
  constructor({ gainsShards = false }: { readonly gainsShards?: boolean } = {}) {
    this.#gainsShards = gainsShards
  }

  /** Records what all disks hold now. Call it before asking the atlas anything. */
  look(images: Images): void {
    for (const [node, image] of images) {
      this.#images.set(node, image)
      for (const replica of image.replicas.values()) this.#note(node, replica)
      this.#promise(node, image)
    }
    for (const shard of this.#shards.values()) settle(shard)
  }

  /** The nodes that are too damaged to start, and stay down until they are replaced. */
  get out(): ReadonlySet<string> {
    return this.#out
  }

  /** Returns the incarnation id of the last data directory that the node lost, if it lost any. */
  lostIncarnation(node: string): string | undefined {
    return this.#emptied.get(node)
  }

  /** Predicts whether the cluster must survive damage that leaves the node's disk in the state `after`. */
  judge(node: string, after: IntactCopies): DamagePrediction {
    const before = this.#images.get(node)
    if (before === undefined) return { kind: 'unnoticeable', why: `${node} was never looked at` }
    const old = this.#olderThanPromised(node, after)
    if (old !== undefined) return { kind: 'unnoticeable', why: `${node}: ${old}` }
    const images = new Map(this.#images).set(node, after)
    const lost = new Map([...this.#lost, ...this.#losses(node, before, after)])
    const emptied = isOut(after)
      ? new Set([...this.#emptied.keys(), node])
      : new Set(this.#emptied.keys())
    let beyond: DamagePrediction | undefined
    for (const [key, shard] of this.#shards) {
      if (!mayConcern(shard, node, isOut(after))) continue
      const verdict = judgeShard(key, shard, { images, lost, emptied })
      if (verdict.kind === 'unnoticeable') return verdict
      if (verdict.kind === 'beyond') beyond ??= verdict
    }
    const otherOut = [...this.#out].find((other) => other !== node)
    if (this.#gainsShards && isOut(after) && otherOut !== undefined)
      beyond ??= { kind: 'beyond', why: `a new topic may have voters on ${otherOut} and ${node}` }
    return beyond ?? { kind: 'within' }
  }

  /** Records that damage has left the node's disk in the state `after`. */
  accept(node: string, after: IntactCopies): void {
    const before = this.#images.get(node)!
    if (isOut(after)) {
      if (!this.#out.has(node)) this.#emptied.set(node, before.incarnation)
      this.#out.add(node)
    }
    for (const [name, copies] of statesOf(after)) {
      // Both copies of this state are gone. The node will notice and rebuild it, so forget the last version seen.
      if (copies === undefined) this.#promised.get(node)?.delete(name)
    }
    for (const [name, loss] of this.#losses(node, before, after)) {
      if (this.#lost.get(name) !== 'term') this.#lost.set(name, loss)
    }
    this.#images.set(node, after)
  }

  /** Records that the node was replaced and has an empty disk. Its old replicas stay lost. */
  replaced(node: string): void {
    this.#out.delete(node)
    this.#promised.delete(node)
  }

  /** Records that a replica is gone. It may have deleted itself before the atlas ever saw it on a disk. */
  replicaLost(key: string, replicaId: number): void {
    this.#lost.set(`${key}.${replicaId}`, 'term')
  }

  /** Records that the node's replica of the shard `key` has recovered the lost end of its log and fsynced it. */
  recovered(node: string, key: string): void {
    for (const [replicaId, place] of this.#shards.get(key)?.nodes ?? []) {
      const name = `${key}.${replicaId}`
      if (place === node && this.#lost.get(name) === 'extent') this.#lost.delete(name)
    }
  }

  /** Returns the shard's committed entries that are intact on a quorum of disks, in order. */
  wholeOf(key: string): readonly (readonly [index: number, chain: string])[] {
    const { committed = new Map<number, string>() } = this.#shards.get(key) ?? {}
    const replicas = [...this.#images.values()].flatMap((image) =>
      [...image.replicas.values()].filter((replica) => replica.key === key),
    )
    const voters = this.#shards.get(key)?.configuration.voters.length ?? 0
    return [...committed]
      .filter(([index, chain]) => {
        const copies = replicas.filter(({ entries }) => entries.get(index) === chain).length
        return copies >= quorumOf(voters)
      })
      .sort(([one], [other]) => one - other)
  }

  /** Whether an uncommitted entry was once intact on one of the `damaged` nodes, and is now intact on no disk. */
  hasLostOnlyCopy(key: string, index: number, damaged: readonly string[]): boolean {
    const shard = this.#shards.get(key)
    if (shard === undefined || shard.committed.has(index)) return false
    const replicas = [...shard.nodes]
    return (
      replicas.some(([id, node]) => damaged.includes(node) && shard.had.get(id)?.has(index)) &&
      !replicas.some(([id, node]) =>
        this.#images.get(node)?.replicas.get(`${key}.${id}`)?.entries.has(index),
      )
    )
  }

  /** Returns the indexes of committed entries after the log start that have no intact copy on any disk. */
  bareOf(key: string): readonly number[] {
    const replicas = [...this.#images.values()].flatMap((image) =>
      [...image.replicas.values()].filter((replica) => replica.key === key),
    )
    const start = Math.max(0, ...replicas.map((replica) => replica.start))
    return [...(this.#shards.get(key)?.committed ?? [])]
      .filter(([index, chain]) => {
        return index > start && replicas.every(({ entries }) => entries.get(index) !== chain)
      })
      .map(([index]) => index)
  }

  /** Whether the cluster still keeps and serves all data if these nodes never come back. */
  canMiss(nodes: readonly string[]): boolean {
    const lost = new Map(this.#lost)
    for (const [key, { nodes: places }] of this.#shards) {
      for (const [replicaId, node] of places) {
        if (nodes.includes(node)) lost.set(`${key}.${replicaId}`, 'term')
      }
    }
    const emptied = new Set(this.#emptied.keys())
    const disks = { images: this.#images, lost, emptied, unseenAbstain: true }
    return [...this.#shards].every(
      ([key, shard]) => judgeShard(key, shard, disks).kind === 'within',
    )
  }

  #note(node: string, replica: IntactReplica): void {
    const { key, replicaId, configuration, configurationIndex } = replica
    const shard = this.#shard(key)
    shard.nodes.set(replicaId, node)
    if (configurationIndex >= shard.configurationIndex && configuration.voters.length > 0) {
      shard.configuration = configuration
      shard.configurationIndex = configurationIndex
    }
    let had = shard.had.get(replicaId)
    if (had === undefined) {
      had = new Map()
      shard.had.set(replicaId, had)
    }
    for (const [index, chain] of replica.entries) had.set(index, chain)
  }

  #promise(node: string, image: IntactCopies): void {
    const promised = this.#promised.get(node) ?? new Map<string, number>()
    this.#promised.set(node, promised)
    for (const [name, copies] of statesOf(image)) {
      if (copies === undefined) continue
      promised.set(name, Math.max(copies.settled, promised.get(name) ?? 0))
    }
  }

  /**
   * Returns a reason if the damage would leave only outdated copies of a state that is stored twice, which
   * the node could not notice. Earlier damage may already have made one copy stale.
   */
  #olderThanPromised(node: string, after: IntactCopies): string | undefined {
    for (const [name, copies] of statesOf(after)) {
      const promised = this.#promised.get(node)?.get(name) ?? 0
      if (copies !== undefined && copies.newest < promised) {
        return `only old states of ${name} are left`
      }
    }
    return undefined
  }

  #shard(key: string): Shard {
    let shard = this.#shards.get(key)
    if (shard === undefined) {
      const configuration = { voters: [] }
      const maps = { nodes: new Map(), had: new Map(), committed: new Map() }
      shard = { configuration, configurationIndex: -1, ...maps }
      this.#shards.set(key, shard)
    }
    return shard
  }

  #losses(node: string, before: IntactCopies, after: IntactCopies): Losses {
    if (!isOut(after)) return lossesBetween(before, after)
    const names = [...this.#shards].flatMap(([key, { nodes }]) =>
      [...nodes].filter(([, place]) => place === node).map(([id]) => `${key}.${id}`),
    )
    return new Map(names.map((name) => [name, 'term']))
  }
}

/** Whether the node cannot start because it has lost its identity, secret or manifest. */
function isOut({ identities, hasSecret, manifest }: IntactCopies): boolean {
  return identities === 0 || !hasSecret || manifest === undefined
}

/** Adds to `committed` every entry that a quorum of voters has ever had on disk. */
function settle({ configuration, had, committed }: Shard): void {
  for (const voters of halves(configuration)) {
    const holders = voters.map((voter) => had.get(voter))
    const quorum = quorumOf(voters.length)
    for (const held of holders) {
      for (const [index, chain] of held ?? []) {
        if (committed.has(index)) continue
        const copies = holders.filter((each) => each?.get(index) === chain).length
        if (copies >= quorum) committed.set(index, chain)
      }
    }
  }
}

/** Returns the sets of voters that each need a quorum. There are two during a membership change. */
function halves({ voters, outgoing = [] }: Configuration): (readonly number[])[] {
  return outgoing.length === 0 ? [voters] : [voters, outgoing]
}

/**
 * Whether damage to the node can affect the shard: the node has one of its replicas, or loses a
 * data directory in which one might still have been created.
 */
function mayConcern({ nodes, configuration }: Shard, node: string, isLost: boolean): boolean {
  if ([...nodes.values()].includes(node)) return true
  return (
    isLost &&
    halves(configuration)
      .flat()
      .some((voter) => !nodes.has(voter))
  )
}

interface Disks {
  readonly images: Images
  readonly lost: Losses
  readonly emptied: ReadonlySet<string>
  /**
   * Whether a voter that was never seen on a disk counts as unavailable. Such a replica may belong to a stopped node, or
   * may have deleted itself because retention left nothing to repair it from.
   */
  readonly unseenAbstain?: boolean
}

function judgeShard(key: string, shard: Shard, disks: Disks): DamagePrediction {
  const { images, lost, emptied, unseenAbstain = false } = disks
  let worst: DamagePrediction = { kind: 'within' }
  for (const voters of halves(shard.configuration)) {
    const taken = new Set(voters.map((voter) => shard.nodes.get(voter)))
    // A voter's replica may not exist yet, and no disk says which node will get it. Assume the worst: a node
    // that has lost its data directory.
    let neverBorn = [...emptied].filter((node) => !taken.has(node)).length
    const places = voters.map((voter) => {
      if (shard.nodes.has(voter)) return placeOf(key, voter, shard, images, lost)
      if (lost.has(`${key}.${voter}`)) return { ...unborn, abstains: true }
      neverBorn -= 1
      return { ...unborn, abstains: unseenAbstain || neverBorn >= 0 }
    })
    const verdict = shortcomingOf(key, shard.committed, places)
    if (verdict.kind === 'unnoticeable') return verdict
    if (verdict.kind === 'beyond') worst = verdict
  }
  return worst
}

function placeOf(
  key: string,
  replicaId: number,
  shard: Shard,
  images: Images,
  lost: Losses,
): VoterHoldings {
  const node = shard.nodes.get(replicaId)!
  const name = `${key}.${replicaId}`
  const replica = images.get(node)?.replicas.get(name)
  const { start, startState } = replica ?? { start: 0, startState: true }
  return {
    start,
    startState,
    entries: replica?.entries,
    known: replica?.known,
    had: shard.had.get(replicaId),
    abstains: replica === undefined || lost.has(name),
  }
}

/** Lists the states that a node stores in two copies, such as its manifest, each with its name. */
function statesOf({
  manifest,
  node,
  replicas,
}: IntactCopies): (readonly [string, Copies | undefined])[] {
  const hardStates = [...replicas].map(([name, { hardState }]) => [name, hardState] as const)
  return [['the manifest', manifest], ['the node', node], ...hardStates]
}

function lossesBetween(before: IntactCopies, after: IntactCopies): Losses {
  const losses = new Map<string, Loss>()
  const gone = [...before.wal.batches].filter((number) => !after.wal.batches.has(number))
  // A node cannot tell a damaged last batch from a torn write. It notices damage only if intact batches
  // follow, or if the file's length or header is wrong.
  const isSeen = gone.some((number) => [...after.wal.batches].some((other) => other > number))
  const isFileLost = !after.wal.whole
  // The node must assume that an unreadable file held entries, even if it was empty.
  const isExtentLost = gone.length > 0 ? isSeen || isFileLost : isFileLost && before.wal.whole
  for (const name of before.replicas.keys()) {
    if (!after.replicas.has(name)) losses.set(name, 'term')
    else if (isExtentLost) losses.set(name, 'extent')
  }
  return losses
}

/** The predicted effect of one damage fault. */
export type DamagePrediction =
  | { readonly kind: 'within' }
  /** The damage is more than a cluster must survive. `why` names the shard and the entry. */
  | { readonly kind: 'beyond'; readonly why: string }
  /** Nothing on the disk would show that data is missing, so no cluster could survive it. */
  | { readonly kind: 'unnoticeable'; readonly why: string }

export interface VoterHoldings {
  readonly start: number
  readonly startState: boolean
  readonly entries: ReadonlyMap<number, string> | undefined
  readonly known: ReadonlySet<number> | undefined
  readonly had: ReadonlyMap<number, string> | undefined
  /** Whether the voter knows that it must not vote, or will never run again. */
  readonly abstains: boolean
}

/** A voter whose replica does not exist yet. */
const unborn: VoterHoldings = {
  start: 0,
  startState: true,
  entries: undefined,
  known: undefined,
  had: undefined,
  abstains: false,
}

function quorumOf(voters: number): number {
  return Math.floor(voters / 2) + 1
}

function shortcomingOf(
  key: string,
  committed: ReadonlyMap<number, string>,
  places: readonly VoterHoldings[],
): DamagePrediction {
  const quorum = quorumOf(places.length)
  const spare = places.length - quorum
  const beyond = (why: string): DamagePrediction => ({ kind: 'beyond', why: `${key}: ${why}` })
  const abstaining = places.filter(({ abstains }) => abstains).length
  const start = Math.max(0, ...places.map((place) => place.start))
  let verdict: DamagePrediction = { kind: 'within' }
  if (abstaining > spare) verdict = beyond(`${abstaining} voters have lost term or extent`)
  const stateless = places.filter(({ abstains, startState }) => !abstains && !startState).length
  if (stateless + abstaining > spare) verdict = beyond(`${stateless} lack the state at ${start}`)
  // A voter that has lost data and abstains cannot confirm that it never had an entry. The others may then be
  // unable to discard a damaged entry, even if it was never committed.
  const inDoubt = places.filter((place) => hasLostUncommitted(place, committed)).length
  if (abstaining > 0 && inDoubt > 0 && inDoubt + abstaining > spare) {
    verdict = beyond(`${inDoubt} copies of entries that may be committed are damaged`)
  }
  for (const [index, chain] of committed) {
    if (index <= start) {
      // Some replica has already deleted this entry, so a replica with a damaged copy may be unable to repair it.
      const holed = places.filter((place) => isHoled(place, index, chain)).length
      if (holed > 0 && holed + abstaining > spare)
        verdict = beyond(`${holed} copies of ${index}, which others have retired, are damaged`)
      continue
    }
    let good = 0
    let damaged = 0
    let forgetful = 0
    for (const { abstains, entries, known, had } of places) {
      if (abstains) continue
      const isWhole = entries?.get(index) === chain
      if (isWhole) good += 1
      else if (had?.get(index) === chain) damaged += 1
      if (known?.has(index) !== true) forgetful += 1
    }
    if (forgetful >= quorum) {
      return { kind: 'unnoticeable', why: `${key}: ${forgetful} voters do not know of ${index}` }
    }
    if (good === 0) verdict = beyond(`no whole copy of ${index} is left`)
    else if (damaged + abstaining > spare)
      verdict = beyond(`${damaged} copies of ${index} are damaged`)
  }
  return verdict
}

function hasLostUncommitted(place: VoterHoldings, committed: ReadonlyMap<number, string>): boolean {
  return [...(place.had ?? [])].some(([index, chain]) => {
    return !committed.has(index) && place.known?.has(index) && isHoled(place, index, chain)
  })
}

function isHoled(
  { abstains, start, entries, had }: VoterHoldings,
  index: number,
  chain: string,
): boolean {
  return !abstains && start < index && had?.get(index) === chain && entries?.get(index) !== chain
}
