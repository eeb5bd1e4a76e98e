// When a committed transaction or half message may be released. At once, unless an earlier half message of
// its producer group has one of its keys and is neither decided nor unanswered: the database has made the
// two changes in that order. Volatile; a new leader tells it of all holds. Part of held-service.ts.
import type { Hold } from './held-change.ts'

interface Queued {
  hold: Hold
  readonly keys: readonly string[]
  /** Of its keys, at how many another one is before it. */
  behind: number
}

export class ReleaseOrder {
  readonly #release: (hold: Hold) => void
  readonly #byId = new Map<string, Queued>()
  /** In the order of their holds. Invariant: none is empty. */
  readonly #byKey = new Map<string, Set<Queued>>()

  constructor(release: (hold: Hold) => void) {
    this.#release = release
  }

  /** It has begun to be held. */
  held(hold: Hold): void {
    const { id, owner, checks } = hold
    if ('topicId' in owner || owner.keyHashes.length === 0 || checks.unanswered) return
    const keys = [...new Set(owner.keyHashes)].map((hash) => `${hash} ${owner.producerGroup}`)
    const queued = { hold, keys, behind: 0 }
    this.#byId.set(id, queued)
    for (const key of keys) {
      if (this.#byKey.get(key)?.add(queued)) queued.behind += 1
      else this.#byKey.set(key, new Set([queued]))
    }
  }

  committed(hold: Hold): void {
    const queued = this.#byId.get(hold.id)
    if (queued === undefined) this.#release(hold)
    else {
      queued.hold = hold
      if (queued.behind === 0) this.leave(hold.id)
    }
  }

  /** Nobody waits for it any more. */
  leave(id: string): void {
    const first = this.#byId.get(id)
    const leaving = first === undefined ? [] : [first]
    for (const queued of leaving) {
      this.#byId.delete(queued.hold.id)
      if (queued.hold.committed) this.#release(queued.hold)
      for (const key of queued.keys) {
        const next = this.#remove(queued, key)
        if (next === undefined) continue
        next.behind -= 1
        if (next.behind === 0 && next.hold.committed) leaving.push(next)
      }
    }
  }

  /** Gives the one that has become the first by that. */
  #remove(queued: Queued, key: string): Queued | undefined {
    const ofKey = this.#byKey.get(key)!
    const [first, second] = ofKey
    ofKey.delete(queued)
    if (second === undefined) this.#byKey.delete(key)
    return first === queued ? second : undefined
  }
}
