// Keeps this node's copy of the access table, and creates the guard that enforces it. The copy is the newest of three:
// the file `access`, the applied metadata, and the table of a peer that has announced a higher index. None of them needs
// a quorum.
//
// A node that has no table, because it is new or its file is damaged, cannot tell whether one that it is offered is
// out of date. That table could be open, or contain a credential whose removal this node has confirmed. Such a node
// therefore takes only a table that is known to include every change committed before it asked.

import { Audit } from '../access/audit.ts'
import { Guard } from '../access/guard.ts'
import { type AccessTable, CurrentAccess, openTable } from '../access/table.ts'
import type { AccessReport } from '../handlers/common/context.ts'
import { accessLevel } from '../limits/level.ts'
import { replaceFile } from '../storage/disk/replace-file.ts'
import { accessPath, encodeAccess, readAccessSync } from '../storage/folder/access-file.ts'
import { isFounder } from '../storage/folder/identity.ts'
import { metadataKey } from '../storage/log/log-entry.ts'
import { fetchTable } from './access-transfer.ts'
import type { NodeParts } from './node-parts.ts'

type AccessParts = Pick<
  NodeParts,
  | 'open'
  | 'opened'
  | 'environment'
  | 'options'
  | 'journal'
  | 'storage'
  | 'machine'
  | 'level'
  | 'health'
  | 'leadership'
>
type Saved = (error: Error | undefined) => void

/** For this many ticks, a node without a table waits for its own metadata to catch up. Then it asks its peers too. */
const ticksBeforeAsking = 4

export class NodeAccess {
  readonly guard: Guard
  readonly #parts: AccessParts
  readonly #current: CurrentAccess
  /** The index of the table that is known to be durable in the file, or -1 if there is none. */
  #savedIndex: number
  /** The callbacks that wait for the running write of the file. It is undefined while there is no write. */
  #saving: Saved[] | undefined
  #lastSaveFailed = false
  /** The index that each peer has last announced, until this node's table has reached it. */
  readonly #announced = new Map<string, number>()
  #isFetching = false
  #ticksWithoutTable = 0

  constructor(parts: AccessParts) {
    const { environment, options, opened } = parts
    const { disk, log, auditLog = log, host } = environment
    const found = readAccessSync(disk, options.folder, opened.identity.clusterId)
    const table = typeof found === 'string' ? tableWithoutFile(parts) : found
    if (table === undefined && (found === 'damaged' || hasTakenPart(parts))) {
      log.warn('access.table-lost', { file: accessPath(options.folder), state: found })
    }
    this.#parts = parts
    // Opening the storage has synced the data directory, so the file is durable even after an interrupted write.
    this.#savedIndex = typeof found === 'string' ? -1 : found.index
    this.#current = new CurrentAccess(table, options.isStrict ?? false)
    this.guard = new Guard(this.#current, new Audit(auditLog, host))
  }

  /** The index that this node announces to its peers. It is undefined until the table has changed for the first time. */
  get announcedIndex(): number | undefined {
    return this.#current.table?.index || undefined
  }

  report(): AccessReport {
    const { environment, open } = this.#parts
    const refusalMs = this.guard.audit.lastRefusalMs
    return {
      savedIndex: this.#savedIndex,
      anonymousClients: open.door().anonymousClients + (open.kafkaDoor()?.anonymousClients ?? 0),
      sinceRefusalMs: refusalMs === undefined ? null : environment.host.monotonicMs() - refusalMs,
    }
  }

  /** Adopts the table in the applied metadata, if it is newer. It is called whenever entries have been applied. */
  followMetadata(): void {
    const { machine, health } = this.#parts
    const { table } = this.#current
    const isBetter =
      table === undefined ? health.isCaughtUp : machine.state.access.index > table.index
    if (isBetter) this.#adopt(machine.state.access.table())
  }

  /** Notes the index that a peer has announced. */
  heard(node: string, index: number): void {
    this.#announced.set(node, index)
    this.fetchNewer()
  }

  /** Fetches a newer table that a peer has announced. An announcement can arrive just before its sender counts as up. */
  fetchNewer(): void {
    const { table } = this.#current
    for (const [node, index] of this.#announced) {
      if (table === undefined || index <= table.index) this.#announced.delete(node)
      else if (this.#parts.leadership.peersUp.has(node)) this.#fetch(node, false)
    }
  }

  /** Repeats a failed write or fetch, and asks the peers in turn while there is no table. Called periodically. */
  tick(): void {
    this.#saveIfChanged()
    this.fetchNewer()
    if (this.#current.table !== undefined || !this.#hasLevel()) return
    this.#ticksWithoutTable += 1
    const peers = [...this.#parts.leadership.peersUp]
    const peer = peers[this.#ticksWithoutTable % peers.length]
    if (peer !== undefined && this.#ticksWithoutTable > ticksBeforeAsking) this.#fetch(peer, true)
  }

  /** Writes the file if the data directory needs it at `level`. Call it before the directory is marked with that level. */
  prepareFor(level: number, done: Saved): void {
    const { table } = this.#current
    if (level < accessLevel || table === undefined || this.#savedIndex >= 0) done(undefined)
    else if (this.#saving === undefined) this.#save(table, [done])
    else this.#saving.push(done)
  }

  #hasLevel(): boolean {
    return this.#parts.level.levels().folderLevel >= accessLevel
  }

  #fetch(node: string, linearizable: boolean): void {
    if (this.#isFetching) return
    this.#isFetching = true
    fetchTable(this.#parts.open.context().peers, node, linearizable, (table) => {
      this.#isFetching = false
      if (table === undefined) return
      this.#adopt(table)
      this.followMetadata()
    })
  }

  /** The table takes effect before it is written, so that a full disk cannot keep a removed credential valid. */
  #adopt(table: AccessTable): void {
    try {
      this.#current.adopt(table)
    } catch (error) {
      // A listener has failed, which must not stop the metadata replica.
      this.#parts.journal.defect('access', error)
    }
    this.#saveIfChanged()
  }

  #saveIfChanged(): void {
    const { table } = this.#current
    if (table === undefined || table.index <= this.#savedIndex) return
    if (this.#saving === undefined && this.#hasLevel()) this.#save(table, [])
  }

  #save(table: AccessTable, waiting: Saved[]): void {
    const { environment, options, opened } = this.#parts
    const bytes = encodeAccess(opened.identity.clusterId, table)
    this.#saving = waiting
    replaceFile(environment.disk, accessPath(options.folder), bytes, (error) => {
      this.#saving = undefined
      if (error === undefined) this.#savedIndex = table.index
      else if (!this.#lastSaveFailed) {
        environment.log.warn('access.save-failed', { reason: error.message })
      }
      this.#lastSaveFailed = error !== undefined
      for (const done of waiting) done(error)
      if (error === undefined) this.#saveIfChanged()
    })
  }
}

/**
 * A data directory below `accessLevel` is open, because that level needs the consent of every member. The exception is
 * a node that has not joined yet: its directory has the level of the cluster plan, which the cluster may have left.
 * A node that is being removed can miss the level. Like any node that was down, it then has an old table until it
 * reaches a peer.
 */
function tableWithoutFile(parts: AccessParts): AccessTable | undefined {
  const isBelow = parts.opened.identity.formatVersion < accessLevel
  return isBelow && hasTakenPart(parts) ? openTable : undefined
}

/** Returns true if the node is a founding member, or has received entries of the metadata log. */
function hasTakenPart({ opened, storage }: AccessParts): boolean {
  return isFounder(opened.identity) || (storage.logOf(metadataKey)?.lastIndex ?? 0) > 0
}
