// Tracks what the clients of each peer subscribe to. When a peer's numbered changes have a gap, this node asks for
// all of that peer's subscriptions again, so both sides converge even if frames are lost. This file does no IO. Its
// counterpart on the sending node is interest.ts.
import { interestKey } from './interest.ts'
import type { InterestChange, InterestMessage } from './interest-codec.ts'
import { SubjectTrie } from './subject-trie.ts'

/** A (pattern, queue) pair that the clients of a peer subscribe to. */
export interface RemoteWish {
  readonly node: string
  readonly pattern: string
  readonly queue: string | undefined
  /**
   * The number of members of the queue group on that node. It is always 1 for older peers (format 1), which send no
   * counts.
   */
  members: number
}

interface PeerWishes {
  wishes: Map<string, RemoteWish>
  /** The same wishes, by pattern. Each peer has its own trie, so that all its wishes can be forgotten in one step. */
  trie: SubjectTrie<RemoteWish>
  /**
   * The sequence number of the last message applied. It is undefined until the peer starts to send its full set of
   * subscriptions.
   */
  sequence: number | undefined
  /**
   * True while this node waits for the peer's full set of subscriptions, so that a missed update triggers only one
   * request for the set.
   */
  asked: boolean
}

export class RemoteInterest {
  readonly #peers = new Map<string, PeerWishes>()
  readonly #wishesPerPeerMax: number
  /** The number of peer subscriptions that were ignored because their peer had more than `wishesPerPeerMax`. */
  dropped = 0

  constructor(wishesPerPeerMax: number) {
    this.#wishesPerPeerMax = wishesPerPeerMax
  }

  get size(): number {
    let size = 0
    for (const { wishes } of this.#peers.values()) size += wishes.size
    return size
  }

  /**
   * Registers a peer that has come up. The caller must then request the peer's subscriptions, and those already stored
   * stay in use until the new ones arrive. Invariant: a peer that is down has no subscriptions here, so nothing is
   * routed to it.
   */
  peerUp(node: string): void {
    const known = this.#peers.get(node)
    this.#peers.set(node, {
      wishes: known?.wishes ?? new Map(),
      trie: known?.trie ?? new SubjectTrie(),
      sequence: undefined,
      asked: true,
    })
  }

  peerDown(node: string): void {
    this.#peers.delete(node)
  }

  /**
   * Applies a peer's subscription update, unless the peer is down. Returns `'ask'` if an update was missed, in
   * which case the caller must request all of the peer's subscriptions.
   */
  apply(node: string, message: InterestMessage): 'ask' | undefined {
    const peer = this.#peers.get(node)
    if (peer === undefined) return undefined
    if (message.kind === 'reset') {
      peer.wishes = new Map()
      peer.trie = new SubjectTrie()
      peer.asked = false
    } else {
      const expected = message.kind === 'part' ? message.sequence : message.sequence - 1
      if (peer.sequence !== expected) {
        if (peer.asked) return undefined
        peer.asked = true
        return 'ask'
      }
    }
    peer.sequence = message.sequence
    for (const change of message.changes) this.#change(node, peer, change)
    return undefined
  }

  /** Returns true if all of the peer's changes up to `sequence` have been applied. */
  knows(node: string, sequence: number): boolean {
    const known = this.#peers.get(node)?.sequence
    return known !== undefined && known >= sequence
  }

  match(subject: string, visit: (wish: RemoteWish) => void): void {
    for (const { trie } of this.#peers.values()) if (trie.size > 0) trie.match(subject, visit)
  }

  #change(node: string, peer: PeerWishes, { members, pattern, queue }: InterestChange): void {
    const key = interestKey(pattern, queue)
    const known = peer.wishes.get(key)
    if (members > 0 && known !== undefined) {
      known.members = members
    } else if (known !== undefined) {
      peer.wishes.delete(key)
      peer.trie.remove(pattern, known)
    } else if (members === 0) {
      return
    } else if (peer.wishes.size >= this.#wishesPerPeerMax) {
      this.dropped += 1
    } else {
      const wish = { node, pattern, queue, members }
      peer.wishes.set(key, wish)
      peer.trie.add(pattern, wish)
    }
  }
}
