// Keeps the evidence that reveals a data directory which was formatted again or restored from a copy. Such a node could
// vote twice in one term, and would lack entries that it has acknowledged. node-standing.ts judges the evidence.
//
// Each data directory has a counter, its age (mesh/folder-history.ts). A node increments it when it first connects to a
// peer, then periodically, and when it stops. It saves each age before it announces it, and its peers save what they
// have seen. If all nodes are restored from the same moment, they cannot detect that in each other.

import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../api/peers.ts'
import { grownBy, isForked } from '../mesh/folder-history.ts'
import type { FolderAges } from '../mesh/handshake.ts'
import {
  agesSchema,
  type FolderAge,
  type Objection,
  readAgesSync,
  saveAges,
} from '../storage/folder/age-file.ts'
import type { NodeParts } from './node-parts.ts'

interface Announcement {
  /** The sender's own age, followed by ages that it has seen for other nodes. */
  readonly ages: readonly FolderAge[]
  /** True if a peer has refused the sender as out of date. */
  readonly isDoubted?: boolean | undefined
}

/** The peer request that announces ages. The reply is the highest age that the receiver has seen for the sender. */
export const ageMethod: PeerMethod<Announcement, number, { readonly age: NodeAge }> = {
  name: 'age',
  request: s.inline({ ages: agesSchema, isDoubted: s.optionalOrUndefined(s.flag) }),
  reply: s.count,
  serve: ({ age }, announcement, done) => done({ value: age.told(announcement) }),
}

type AgeParts = Pick<
  NodeParts,
  | 'open'
  | 'opened'
  | 'environment'
  | 'options'
  | 'members'
  | 'level'
  | 'leadership'
  | 'background'
  | 'health'
>

export class NodeAge implements FolderAges {
  readonly #parts: AgeParts
  #own: FolderAge
  readonly #seen: Map<string, FolderAge>
  /** The peers to which this process has announced the age of its data directory. */
  readonly #announcedTo = new Set<string>()
  #objections: readonly Objection[]
  /** True once this process has saved its age. Until then, only one copy of the file may have it. */
  #mayAnnounce = false
  /** True if there is evidence that is not on disk yet. */
  #isUnsaved = false
  #saving = false
  /** What the next write does, if one is due: `announce` also increments the age and tells the peers. */
  #due: 'save' | 'announce' | undefined

  constructor(parts: AgeParts) {
    const {
      peers,
      objections = [],
      ...own
    } = readAgesSync(parts.environment.disk, parts.options.folder)
    const { nodeId, incarnation } = parts.opened.identity
    this.#parts = parts
    this.#own = { nodeId, incarnation, ...own }
    this.#seen = new Map(peers.map((each) => [each.nodeId, each]))
    this.#objections = objections
  }

  /** The age and the runs of this node's data directory. */
  get folder(): FolderAge {
    return this.#own
  }

  /** The peers that have shown this directory to be out of date. An objection is never withdrawn. */
  get objections(): readonly Objection[] {
    return this.#objections
  }

  own(): number {
    return this.#own.age
  }

  of(nodeId: string, incarnation: string): number {
    return this.seen({ nodeId, incarnation })?.age ?? 0
  }

  /** Returns the latest state in which this incarnation of a node has been seen. */
  seen({ nodeId, incarnation }: Omit<FolderAge, 'age'>): FolderAge | undefined {
    const seen = this.#seen.get(nodeId)
    return seen?.incarnation === incarnation ? seen : undefined
  }

  /** Saves a peer's objection, and tells the other peers that this node can no longer vouch for them. */
  object(objection: Objection): void {
    if (this.#objections.some(({ nodeId }) => nodeId === objection.nodeId)) return
    this.#objections = [...this.#objections, objection]
    this.#isUnsaved = true
    this.grow()
  }

  /** Increments the age, saves it and announces it to the peers. It must be called periodically. */
  grow(): void {
    if (this.#listeners().length > 0) this.#write('announce')
    else this.flush()
  }

  /** Saves the evidence that is not on disk yet. */
  flush(): void {
    if (this.#isUnsaved) this.#write('save')
  }

  peerUp(node: string): void {
    if (this.#mayAnnounce) this.#tell(node, [...this.#seen.values()])
    else this.tick()
  }

  /**
   * Makes this process's first announcement to each peer. It may have waited for the feature level or for the disk, or
   * it may have failed when the peer connected.
   */
  tick(): void {
    const untold = this.#listeners().filter((node) => !this.#announcedTo.has(node))
    if (this.#mayAnnounce) for (const node of untold) this.peerUp(node)
    else if (!this.#saving && untold.length > 0) this.#write('announce')
  }

  /** Below feature level 2, peers may not know `ageMethod`, so the age is neither incremented nor announced. */
  #listeners(): string[] {
    const { level, leadership } = this.#parts
    return level.has(2) ? [...leadership.peersUp] : []
  }

  #write(kind: 'save' | 'announce'): void {
    if (this.#saving) {
      if (this.#due !== 'announce') this.#due = kind
      return
    }
    const { environment, options, background, health } = this.#parts
    // A node that is out of date keeps its age, so that it cannot catch up with what an older version has seen.
    const grows = kind === 'announce' && !health.standing.isFenced
    const own = grows ? grownBy(this.#own, environment.session) : this.#own
    const saved = { ...own, peers: [...this.#seen.values()], objections: this.#objections }
    this.#saving = true
    this.#isUnsaved = false
    saveAges(environment.disk, options.folder, saved, (error) => {
      const due = this.#due
      this.#saving = false
      this.#due = undefined
      if (error !== undefined) {
        // The disk may be full. The age stays as it is, and the next call of `grow` tries again.
        this.#isUnsaved = true
        background.failed({ work: 'gossip', error })
        return
      }
      this.#own = own
      if (kind === 'announce') {
        this.#mayAnnounce = true
        for (const node of this.#listeners()) this.#tell(node, [...this.#seen.values()])
      }
      if (due !== undefined) this.#write(due)
    })
  }

  #tell(node: string, seen: readonly FolderAge[]): void {
    const body = { ages: [this.#own, ...seen], isDoubted: this.#objections.length > 0 }
    // The reply is for older versions. A peer that has seen a higher age also says so in its own announcements.
    this.#parts.open.context().peers.call(node, ageMethod, body, () => {})
    this.#announcedTo.add(node)
  }

  told({ ages, isDoubted = false }: Announcement): number {
    const [sender, ...others] = ages
    if (sender === undefined) return 0
    // The handshake does not catch everything, because the peer may have learned an age after it accepted the link.
    this.#parts.health.standing.announced({ own: sender, seen: others }, isDoubted)
    this.#learn(sender)
    for (const each of others) {
      const isNews = this.#learn(each)
      // If the node that this concerns is out of date, it may have no link to the sender, and must hear it from here.
      if (isNews && this.#mayAnnounce && this.#listeners().includes(each.nodeId))
        this.#tell(each.nodeId, [each])
    }
    return this.of(sender.nodeId, sender.incarnation)
  }

  /** Remembers a member's age if it follows from the known one. Returns true if it is higher or contradicts that. */
  #learn(each: FolderAge): boolean {
    const { nodeId, incarnation, age } = each
    const isMember = this.#parts.members.get(nodeId)?.incarnation === incarnation
    if (!isMember || nodeId === this.#own.nodeId) return false
    const known = this.seen(each)
    if (known !== undefined && isForked(each, known)) return true
    if (age <= (known?.age ?? 0)) return false
    this.#seen.set(nodeId, each)
    this.#isUnsaved = true
    // The age is saved at once, because this node may lose power together with the one that it describes.
    this.flush()
    return true
  }
}
