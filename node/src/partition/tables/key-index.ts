// Finds the row of an idempotency key among the pages of key-table.ts. It is a hash table whose chains run through the
// rows themselves, so its buckets add at most 2 bytes per key. It grows and shrinks by one bucket at a time (linear
// hashing), and keeps its buckets in small segments. No step therefore rehashes or copies the whole table.
import { invariant, outOfBounds } from '../../observe/invariants.ts'
import { bucketHash } from './key-hash.io.ts'
import { type KeyPage, linkWord, pageRows, rowWords, slotBits } from './key-page.ts'

/** Names a row by the id of its page and its slot there. 0 names no row. */
export type RowAddress = number

export const addressOf = (page: KeyPage, slot: number): RowAddress => (page.id << slotBits) | slot
export const slotOf = (address: RowAddress): number => address & (pageRows - 1)

/** The average length of a chain stays between these two values. */
const [loadMin, loadMax] = [2, 3]
const segmentBits = 12
const segmentMask = (1 << segmentBits) - 1
/** The last segment grows and shrinks by this many buckets. */
const segmentStep = 64

export class KeyIndex {
  /** The pages by their id. The id 0 is not used. */
  readonly #pages: (KeyPage | undefined)[] = [undefined]
  readonly #freeIds: number[] = []
  /** The address of the first row of each bucket. */
  readonly #segments: Int32Array[] = []
  #buckets = 0
  /** The smallest number of the form 2 ** n − 1 that is at least `#buckets − 1`. */
  #mask = 0

  get allocatedBytes(): number {
    return this.#segments.reduce((sum, { byteLength }) => sum + byteLength, 0)
  }

  /** Creates a page with an unused id, and registers it. */
  addPage(create: (id: number) => KeyPage): KeyPage {
    const page = create(this.#freeIds.pop() ?? this.#pages.length)
    this.#pages[page.id] = page
    return page
  }

  /** Forgets a page. None of its rows may be linked. */
  removePage({ id }: KeyPage): void {
    this.#pages[id] = undefined
    this.#freeIds.push(id)
  }

  pageOf(address: RowAddress): KeyPage {
    return this.#pages[address >>> slotBits] ?? outOfBounds()
  }

  /** Returns the row whose key is the first four words of `key`, or 0 if there is none. */
  find(key: Int32Array): RowAddress {
    if (this.#buckets === 0) return 0
    let address = this.#head(this.#bucketOf(key, 0))
    while (address !== 0) {
      const { words } = this.pageOf(address)
      const at = slotOf(address) * rowWords
      if (
        words[at] === key[0] &&
        words[at + 1] === key[1] &&
        words[at + 2] === key[2] &&
        words[at + 3] === key[3]
      )
        return address
      address = words[at + linkWord] ?? outOfBounds()
    }
    return 0
  }

  /** Adds a row to its chain. `fit` must have been called with a size that includes it. */
  link(address: RowAddress): void {
    const { words } = this.pageOf(address)
    const at = slotOf(address) * rowWords
    const bucket = this.#bucketOf(words, at)
    words[at + linkWord] = this.#head(bucket)
    this.#setHead(bucket, address)
  }

  unlink(address: RowAddress): void {
    const { words } = this.pageOf(address)
    const at = slotOf(address) * rowWords
    const bucket = this.#bucketOf(words, at)
    const after = words[at + linkWord] ?? outOfBounds()
    let before = this.#head(bucket)
    if (before === address) {
      this.#setHead(bucket, after)
      return
    }
    while (this.#next(before) !== address) {
      before = this.#next(before)
      invariant(before > 0, 'a live row is in the chain of its key')
    }
    this.pageOf(before).words[slotOf(before) * rowWords + linkWord] = after
  }

  /** Adds or removes a bucket if this many rows call for it. Call it whenever the number of rows changes by one. */
  fit(size: number): void {
    const last = this.#buckets - 1
    if (size > loadMax * this.#buckets) {
      this.#resize(this.#buckets + 1)
      this.#relink(this.#takeChain((last + 1) & (this.#mask >>> 1)))
    } else if (size <= loadMin * last) {
      const chain = this.#takeChain(last)
      this.#resize(last)
      this.#relink(chain)
    }
  }

  #bucketOf(words: Int32Array, at: number): number {
    const bucket = bucketHash(words, at) & this.#mask
    return bucket < this.#buckets ? bucket : bucket & (this.#mask >>> 1)
  }

  #segmentOf(bucket: number): Int32Array {
    return this.#segments[bucket >>> segmentBits] ?? outOfBounds()
  }

  #head(bucket: number): RowAddress {
    return this.#segmentOf(bucket)[bucket & segmentMask] ?? outOfBounds()
  }

  #setHead(bucket: number, address: RowAddress): void {
    this.#segmentOf(bucket)[bucket & segmentMask] = address
  }

  #next(address: RowAddress): RowAddress {
    return this.pageOf(address).words[slotOf(address) * rowWords + linkWord] ?? outOfBounds()
  }

  #takeChain(bucket: number): RowAddress {
    const first = this.#head(bucket)
    this.#setHead(bucket, 0)
    return first
  }

  #relink(first: RowAddress): void {
    for (let address = first; address !== 0;) {
      const next = this.#next(address)
      this.link(address)
      address = next
    }
  }

  /** Changes the number of buckets by one. A bucket that is removed must be empty. */
  #resize(buckets: number): void {
    this.#buckets = buckets
    this.#mask = buckets <= 1 ? 0 : -1 >>> Math.clz32(buckets - 1)
    const last = (buckets - 1) >> segmentBits
    if (this.#segments.length > last + 1) this.#segments.pop()
    if (buckets === 0) return
    const length = Math.ceil((buckets - (last << segmentBits)) / segmentStep) * segmentStep
    const old = this.#segments[last]
    if (old?.length === length) return
    this.#segments[last] = new Int32Array(length)
    if (old !== undefined) this.#segments[last].set(old.subarray(0, length))
  }
}
