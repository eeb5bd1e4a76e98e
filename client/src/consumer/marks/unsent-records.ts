// Sends the records of a handler whose database work is committed, but whose message will never be acknowledged.
// Records normally travel with the acknowledgement. If the message expires or is skipped after the commit, only its
// mark still has them. Each mark with records is therefore committed with a note, which is deleted after the
// acknowledgement. Every consumer of the group looks for notes that remain, and asks the cluster about their messages.
//   quorate/unsent/<group>/<topic>/<partition>/<offset>/<scope>/<record>/<the mark's key after its group>
// The key is a stored format. A store that cannot keep notes is covered only while the process lives.
import { QuorateError, type RecordState } from '@quorate/protocol'
import { abortable, pause } from '../../common/abort.ts'
import type { ClientCore } from '../../core/client-core.ts'
import { callApi } from '../../core/cluster/calls.ts'
import type { ConsumerCore } from '../../core/group/consumer-core.ts'
import { groupLimits } from '../../core/group/group-limits.ts'
import type { Lease } from '../../core/group/lease.ts'
import type { TransactionRecord } from '../../core/transact/shares.ts'
import { retriedTimeoutMs } from '../../core/transact/transaction.ts'
import {
  type NoteTable,
  processCaller,
  type StoreCaller,
  settlesWithin,
} from '../../stores/caller.ts'
import { noteKeyPrefix } from '../../stores/notes.ts'
import { SpentRows } from '../../stores/producer/spent-rows.ts'
import { textOf } from '../../stores/store-errors.ts'
import { storeLimits } from '../../stores/store-limits.ts'
import { markKeyPrefix } from '../../stores/table.ts'
import { decodeMark, hashOf, type Maker, sendsOf } from './mark.ts'
import type { Asking, RetryingStore } from './retrying-store.ts'

interface Note {
  readonly key: string
  readonly id: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** The field `record` of the mark, which identifies the record whose handler wrote that mark. */
  readonly record: string
  readonly markKey: string
}

/** What became of a message. `open` means that it can still be acknowledged, or that the cluster cannot tell yet. */
type Fate = 'open' | 'acknowledged' | 'unhandled' | 'forgotten'

const fates: Readonly<Partial<Record<RecordState, Fate>>> = {
  settled: 'acknowledged',
  expired: 'unhandled',
  skipped: 'unhandled',
  filtered: 'unhandled',
  dropped: 'unhandled',
  forwarded: 'unhandled',
  lost: 'unhandled',
  unknown: 'forgotten',
  'before-start': 'forgotten',
}

export class UnsentRecords {
  readonly #client: ClientCore
  readonly #core: ConsumerCore
  readonly #store: RetryingStore
  readonly #group: string
  readonly #prefix: string
  /** `#closing` ends the search for notes. `#closed` follows it, and also ends the sends and deletions under way. */
  readonly #closing = new AbortController()
  readonly #closed = new AbortController()
  readonly #searcher: StoreCaller
  readonly #finisher: StoreCaller
  /** The notes of this consumer's own messages, whether or not a table has them too. */
  readonly #own = new Set<string>()
  #table: { readonly notes: NoteTable; readonly spent: SpentRows } | undefined
  #sending: Promise<unknown> = Promise.resolve()
  /** True from the start of a send to the cluster until the store has recorded it, or has failed. */
  #isCommitting = false
  /** The pause before the next search. It doubles while notes remain. */
  #pauseMs: number = storeLimits.notesSoonMs
  /** Set by `searchSoon`, and cleared when a search begins. */
  #isDue = false
  #wake: (() => void) | undefined
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(client: ClientCore, core: ConsumerCore, store: RetryingStore, group: string) {
    const { host, random, warn } = client.environment
    const { death } = processCaller()
    const callerUntil = ({ signal }: AbortController): StoreCaller => ({
      host,
      random,
      warn,
      signal: death ? AbortSignal.any([signal, death]) : signal,
    })
    this.#client = client
    this.#core = core
    this.#store = store
    this.#group = group
    this.#prefix = `${noteKeyPrefix}${group}/`
    this.#searcher = callerUntil(this.#closing)
    this.#finisher = callerUntil(this.#closed)
    if (store.noteTable !== undefined) this.uses(store.noteTable)
  }

  /** Returns the key of the note for a message and its mark. */
  keyOf({ id, run }: Lease, { record }: Maker, markKey: string): string {
    const rest = markKey.slice(`${markKeyPrefix}${this.#group}/`.length)
    return `${this.#prefix}${id}/${scopeOf(run.member.joined)}/${record}/${rest}`
  }

  /**
   * Returns whether notes go into this table. A store that wraps a built-in one reveals the table only when it is
   * called, and the first table is used.
   */
  uses(notes: NoteTable): boolean {
    this.#table ??= { notes, spent: new SpentRows(notes, this.#finisher) }
    return this.#table.notes === notes
  }

  /** Called before a mark with records is committed. */
  add(key: string): void {
    if (this.#own.size < storeLimits.forgottenRows) this.#own.add(key)
  }

  /** Deletes a note, because its records need not be sent any more. */
  remove(key: string): void {
    this.#own.delete(key)
    this.#table?.spent.add(key)
  }

  /** Called when a message that may have a note was not acknowledged. */
  searchSoon(): void {
    this.#isDue = true
    this.#wake?.()
  }

  /** Searches for notes until `close` is called, and then rejects. */
  async run(): Promise<never> {
    const { notesSoonMs, notesEveryMs } = storeLimits
    for (let isFirst = true; ; isFirst = false) {
      if (this.#isDue) this.#pauseMs = notesSoonMs
      this.#isDue = false
      // If the database is down, the consumer warns as soon as a message needs it.
      const isDone = await this.#search(isFirst).catch(() => false)
      this.#pauseMs = isDone ? notesEveryMs : Math.min(2 * this.#pauseMs, notesEveryMs)
      await pause(this.#searcher, notesSoonMs)
      if (!this.#isDue) await this.#sleep(this.#pauseMs - notesSoonMs)
    }
  }

  /**
   * Stops searching, and gives the last deletions a moment to finish. It also waits for a send that has begun, because
   * the next consumer would repeat a send that the store has not recorded.
   */
  async close(): Promise<void> {
    const reason = new QuorateError('QUORATE_CLOSED', 'consumer')
    this.#closing.abort(reason)
    const finished = this.#sending.then(() => this.#table?.spent.close())
    const waitFor = (ms: number): Promise<unknown> =>
      settlesWithin(this.#finisher, ms, finished).catch(() => {})
    const { callDeadlineMs } = this.#client.environment.limits
    await waitFor(storeLimits.notesCloseMs)
    if (this.#isCommitting) await waitFor(callDeadlineMs + storeLimits.notesCloseMs)
    this.#closed.abort(reason)
  }

  #sleep(ms: number): Promise<void> {
    const { host, signal } = this.#searcher
    return abortable<void>(signal, (resolve) => {
      const timer = host.setTimer(resolve, ms)
      this.#wake = () => {
        host.clearTimer(timer)
        resolve()
      }
      return () => host.clearTimer(timer)
    })
  }

  /** Goes through all notes of the consumer's topics, one page at a time. Returns false if some remain open. */
  async #search(isFirst: boolean): Promise<boolean> {
    let isDone = true
    let own = [...this.#own]
    for (let after: string | undefined = this.#prefix; after !== undefined; own = []) {
      const page = await this.#page(after)
      let notes = this.#notesOf([...new Set([...page, ...own])])
      // Most notes belong to acknowledgements that are under way, and disappear by themselves. A consumer that has just
      // started does not wait for that, because it may not run for long.
      if (notes.length > 0 && !(isFirst && after === this.#prefix)) {
        await pause(this.#searcher, storeLimits.notesSoonMs)
        const left = new Set(await this.#page(after))
        notes = notes.filter(({ key }) => left.has(key) || this.#own.has(key))
      }
      for (const note of notes) if (!(await this.#resolve(note))) isDone = false
      after = page.length < storeLimits.notesPerPage ? undefined : page.at(-1)
    }
    return isDone
  }

  async #page(after: string): Promise<readonly string[]> {
    // The character '0' follows '/'.
    const range = {
      after,
      before: `${this.#prefix.slice(0, -1)}0`,
      limit: storeLimits.notesPerPage,
    }
    return (await this.#table?.notes.notes(range, this.#searcher)) ?? []
  }

  /** Parses the keys, and leaves out those of other topics and scopes. */
  #notesOf(keys: readonly string[]): Note[] {
    if (keys.length === 0) return []
    const joined = new Map(this.#core.joinedTopics.map((each) => [each.topic, each]))
    return keys.flatMap((key) => {
      const [topic = '', partition, offset, scope = '', record = '', ...rest] = key
        .slice(this.#prefix.length)
        .split('/')
      const own = joined.get(topic)
      if (!key.startsWith(this.#prefix) || own === undefined || scopeOf(own) !== scope) return []
      const id = `${topic}/${partition}/${offset}`
      const markKey = `${markKeyPrefix}${this.#group}/${rest.join('/')}`
      const place = { topic, partition: Number(partition), offset: Number(offset) }
      return { key, id, ...place, record, markKey }
    })
  }

  /** Sends the note's records if nobody else will, and deletes the note. Returns false if the note must stay. */
  async #resolve(note: Note): Promise<boolean> {
    // A partition that cannot answer must not hold up the notes of the others.
    const fate = await this.#fateOf(note).catch((): Fate => 'open')
    this.#searcher.signal?.throwIfAborted()
    if (fate === 'open') return false
    const sent = `the records that the handler of ${note.id} sent`
    if (fate === 'forgotten') {
      const why = 'the cluster no longer knows whether that message was acknowledged'
      const text = `${sent} may be missing, because ${why}; the store has them in ${note.markKey}`
      this.#client.environment.warn?.('QUORATE_UNKNOWN_OUTCOME', `${this.#group}: ${text}`)
    }
    const sending = (fate === 'unhandled' ? this.#send(note) : Promise.resolve()).then(
      () => {
        this.remove(note.key)
        return true
      },
      (error: unknown) => {
        this.#warn(`cannot send ${sent}, and keeps trying: ${textOf(error)}`)
        return false
      },
    )
    this.#sending = sending
    return sending
  }

  async #fateOf({ topic, partition, offset }: Note): Promise<Fate> {
    const request = {
      verb: 'trace',
      topic,
      body: { partition, offset, group: this.#group },
    } as const
    const { callDeadlineMs } = this.#client.environment.limits
    const state = await abortable<string | undefined>(this.#searcher.signal, (resolve, reject) =>
      callApi(this.#client, request, callDeadlineMs, (error, reply) => {
        if (!error) resolve(reply!.groups.find(({ group }) => group === this.#group)?.state)
        else if (error.code === 'QUORATE_OFFSET_OUT_OF_RANGE') resolve(this.#stateIn(error))
        else reject(error)
      }),
    )
    return fates[state as RecordState] ?? 'open'
  }

  /**
   * Returns the state of a record that retention has deleted. `trace` gives it only in the text of its error. The result
   * is "not known yet" while the partition's leader does not serve the group, which leaves the message's fate open.
   */
  #stateIn({ message }: QuorateError): string {
    const state = message.split(`; group ${this.#group}: `)[1]?.match(/^[a-z -]*[a-z]/)?.[0]
    return state === undefined || state === 'no longer known' ? 'unknown' : state
  }

  /** Sends the records of the note's mark. A row of the store keeps other consumers from sending them too. */
  async #send({ id, record, markKey }: Note): Promise<void> {
    const asking: Omit<Asking, 'key' | 'work'> = {
      id,
      signature: '',
      signal: this.#finisher.signal!,
      waits: () => {},
    }
    const found = await this.#store.find({ ...asking, key: markKey })
    const mark = found && decodeMark(found.result)
    // A note that is only in memory may belong to a transaction that was rolled back.
    if (mark?.record !== record || mark.sends.length === 0) return
    // A rollback does not undo the send, so a failure of the store after it must not lead to another one.
    let isSent = false
    const work = async (): Promise<string> => {
      this.#isCommitting = true
      if (!isSent) await this.#commit(sendsOf(mark))
      isSent = true
      return ''
    }
    try {
      await this.#store.once({ ...asking, key: `${markKey}/sent`, work })
    } catch (error) {
      if (!isSent) throw error
    } finally {
      this.#isCommitting = false
    }
  }

  #commit(records: readonly TransactionRecord[]): Promise<void> {
    const { host, limits } = this.#client.environment
    const untilMs = host.monotonicMs() + retriedTimeoutMs(limits, records, 0)
    return new Promise((resolve, reject) => {
      this.#client.transaction({ records, compression: 'none', untilMs }, (error) =>
        error === undefined ? resolve() : reject(error),
      )
    })
  }

  #warn(text: string): void {
    const { host, warn } = this.#client.environment
    if (this.#searcher.signal?.aborted) return
    if (host.monotonicMs() - this.#warnedMs < groupLimits.storeWarningMs) return
    this.#warnedMs = host.monotonicMs()
    warn?.('QUORATE_CONSUMER_STALLED', `${this.#group}: the consumer ${text}`)
  }
}

/** Returns a name that tells this group from one with the same name that was removed, or is in another cluster. */
function scopeOf({ markScope }: { readonly markScope?: string }): string {
  return hashOf(markScope ?? '')
}
