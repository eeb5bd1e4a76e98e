// Reads all topics that match a pattern, with one reader for each, and takes their batches
// round-robin. A topic that is created later is read from its beginning, regardless of `from`.
// Deleting a topic ends only its own reader.
import type { TimerHandle } from '@quorate/actors'
import type { ListReply, QuorateError } from '@quorate/protocol'
import type { ClientCore } from './client-core.ts'
import { listMatching } from './cluster/topic-pages.ts'
import type { FetchedBatch } from './reader/partition-reader.ts'
import type { BatchSource, ReaderCore, ReaderListener, ReaderSettings } from './reader/reader.ts'

export class PatternReader implements BatchSource {
  readonly #core: ClientCore
  readonly #settings: ReaderSettings
  readonly #listener: ReaderListener
  /** The readers, by topic name. */
  readonly #readers = new Map<string, ReaderCore>()
  /** The readers that may have a batch, in the order in which they are served. */
  readonly #ready = new Set<ReaderCore>()
  /**
   * The topics that matched at the start and whose start offsets are still unknown. It is undefined until the
   * matching topics have been listed for the first time.
   */
  #starting: Set<string> | undefined
  #cancelList: (() => void) | undefined
  #timer: TimerHandle | undefined

  /** `settings.topic` is the pattern. */
  constructor(core: ClientCore, settings: ReaderSettings, listener: ReaderListener) {
    this.#core = core
    this.#settings = settings
    this.#listener = listener
    this.#listAfter(0)
  }

  get ended(): boolean {
    if (!this.#settings.untilEnd || this.#starting === undefined) return false
    return [...this.#readers.values()].every((reader) => reader.ended)
  }

  take(): FetchedBatch | undefined {
    for (const reader of this.#ready) {
      this.#ready.delete(reader)
      const batch = reader.take()
      if (batch === undefined) continue
      this.#ready.add(reader)
      return batch
    }
    return undefined
  }

  close(): void {
    this.#cancelList?.()
    if (this.#timer !== undefined) this.#core.environment.host.clearTimer(this.#timer)
    this.#timer = undefined
    for (const reader of this.#readers.values()) reader.close()
    this.#readers.clear()
    this.#ready.clear()
  }

  #listAfter(pauseMs: number): void {
    const { host, limits } = this.#core.environment
    const { topic, untilEnd } = this.#settings
    this.#timer = host.setTimer(() => {
      this.#timer = undefined
      this.#cancelList = listMatching(this.#core, topic, limits.streamStartMs, (error, topics) => {
        if (!untilEnd) this.#listAfter(limits.listTopicsMs)
        if (error === undefined) this.#listed(topics)
        else if (!error.retriable || this.#starting === undefined) this.#fail(error)
      })
    }, pauseMs)
  }

  #listed(topics: ListReply['topics']): void {
    const names = topics.map(({ topic }) => topic).filter((name) => !this.#readers.has(name))
    for (const name of names) this.#read(name)
    if (this.#starting !== undefined) return
    this.#starting = new Set(names)
    if (names.length > 0) return
    this.#listener.started()
    this.#listener.ready()
  }

  #read(topic: string): void {
    const readers = this.#readers
    const { from, maxBufferedBytes } = this.#settings
    const settings: ReaderSettings = {
      ...this.#settings,
      topic,
      from: this.#starting === undefined ? from : { kind: 'beginning' },
      get maxBufferedBytes(): number {
        return Math.ceil(maxBufferedBytes / readers.size)
      },
    }
    const reader: ReaderCore = this.#core.reader(settings, {
      started: () => this.#started(topic),
      ready: () => {
        this.#ready.add(reader)
        this.#listener.ready()
      },
      failed: (error) => {
        if (error.code === 'QUORATE_UNKNOWN_TOPIC') this.#deleted(topic, reader)
        else this.#fail(error)
      },
    })
    readers.set(topic, reader)
  }

  #started(topic: string): void {
    if (this.#starting?.delete(topic) && this.#starting.size === 0) this.#listener.started()
  }

  #deleted(topic: string, reader: ReaderCore): void {
    this.#readers.delete(topic)
    this.#ready.delete(reader)
    // Wake the other readers, because their shares of the buffer have grown.
    for (const other of this.#readers.values()) other.wakeAll()
    this.#started(topic)
    this.#listener.ready()
  }

  #fail(error: QuorateError): void {
    this.close()
    this.#listener.failed(error)
  }
}
