// Raises the cluster's feature level (limits/level.ts), and tracks the level that this node may use. The metadata
// leader's node drives a raise in two steps, so that no version ever encounters data that it cannot read. First, every
// node marks its data directory, which older versions refuse from then on, and closes its links to nodes that do not
// support the level. Then the level is committed to the metadata. A node that missed the raise marks its data directory
// before it accepts anything from a peer that has marked its own.

import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../api/peers.ts'
import type { NodeOptions } from '../config/node-environment.ts'
import type { Needs } from '../handlers/common/context.ts'
import { withRequestId } from '../handlers/common/metadata.ts'
import { type ClusterLevel, firstLevel, latestLevel } from '../limits/level.ts'
import { limits } from '../limits/limits.ts'
import type { MeshLevels } from '../mesh/handshake.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { MetadataMachine } from '../metadata/machine.ts'
import type { NodeRecord } from '../metadata/state.ts'
import type { LogFields } from '../observe/log.ts'
import type { Disk } from '../storage/disk/disk.ts'
import { readIdentitySync } from '../storage/folder/identity.ts'

export interface LevelDependencies {
  readonly self: string
  /** The highest feature level that this node accepts. */
  readonly levelMax: number | undefined
  /** The feature level that the data directory had when it was opened. */
  readonly folderLevel: number
  metadata(): MetadataMachine
  leadsMetadata(): boolean
  mesh(): Pick<Mesh, 'peerLevel' | 'requireLevel'>
  context(): Needs<'host' | 'metadataLog' | 'peers'>
  /** Writes a feature level to both copies of the data directory's identity file. */
  save(level: number, done: (error: Error | undefined) => void): void
  event(name: string, fields: LogFields): void
  /** Stops the node, because this version cannot read what the cluster writes. */
  failed(reason: string, code: ErrorCode): void
}

/** Makes a node mark its data directory with a feature level, so that older versions refuse to open it. */
export const raiseMethod: PeerMethod<
  { readonly level: number },
  number,
  { readonly level: Pick<NodeLevel, 'raise'> }
> = {
  name: 'raise-level',
  request: s.inline({ level: s.count }),
  reply: s.count,
  serve: (context, { level }, done) =>
    context.level.raise(level, (error) => done(error === undefined ? { value: level } : { error })),
}

type Raised = (error: QuorateError | undefined) => void

interface Waiting {
  readonly level: number
  readonly done: Raised
}

/** Throws QUORATE_FORMAT_VERSION if the data directory is already at a higher feature level than `levelMax`. */
export function checkLevelMax(
  disk: Disk,
  { folder, levelMax = latestLevel }: Pick<NodeOptions, 'folder' | 'levelMax'>,
): void {
  if (levelMax >= latestLevel) return
  const { formatVersion } = readIdentitySync(disk, folder)
  if (formatVersion <= levelMax) return
  const detail = `the data directory ${folder} is already at feature level ${formatVersion}, which is above --level-max ${levelMax}; raise or remove that option`
  throw new QuorateError('QUORATE_FORMAT_VERSION', detail)
}

export class NodeLevel implements ClusterLevel {
  readonly #dependencies: LevelDependencies
  readonly #known: number
  #folderLevel: number
  /**
   * The highest feature level seen in the metadata so far. It does not decrease while older metadata entries are
   * replayed.
   */
  #clusterLevel = firstLevel
  /**
   * The highest feature level that has already been logged as `level.raised`. It starts at the data directory's
   * level, so that replaying the metadata after a restart does not log the event again.
   */
  #toldLevel: number
  /** The feature level that is being written to the data directory, and the callbacks that wait for the write. */
  #saving: { readonly level: number; readonly raised: Raised[] } | undefined
  #waiting: Waiting[] = []
  /** True while the nodes are marking their data directories, or the new feature level is being committed. */
  #raising = false

  constructor(dependencies: LevelDependencies) {
    this.#dependencies = dependencies
    this.#known = Math.min(dependencies.levelMax ?? latestLevel, latestLevel)
    this.#folderLevel = dependencies.folderLevel
    this.#toldLevel = dependencies.folderLevel
  }

  /** Returns the feature levels that this node announces to its peers. */
  levels(): MeshLevels {
    return { level: this.#known, folderLevel: this.#folderLevel }
  }

  has(level: number): boolean {
    return Math.min(this.#clusterLevel, this.#folderLevel) >= level
  }

  await(level: number, done: Raised, waitMs: number = limits.levelWaitMs): void {
    const context = this.#dependencies.context()
    if (this.has(level)) {
      context.host.after(0, () => done(undefined))
      return
    }
    const waiting: Waiting = { level, done }
    this.#waiting.push(waiting)
    context.host.after(waitMs, () => {
      if (!this.#waiting.includes(waiting)) return
      this.#waiting = this.#waiting.filter((each) => each !== waiting)
      done(this.#whyNotAt(level))
    })
  }

  #whyNotAt(level: number): QuorateError {
    const lacking = this.lacking(level).map(({ nodeId, reason }) => `${nodeId} ${reason}`)
    const why = lacking.length === 0 ? '' : `: ${lacking.join(', ')}`
    // A data directory is marked with a feature level only once every node supports that level. So if this directory
    // has the mark, the caller should try again. Either this node's metadata is behind, as after a restart, or a node
    // went away between the two steps of the raise.
    if (level <= this.#folderLevel) {
      const orStalled = why && `, or the cluster needs all its nodes to reach that level${why}`
      const detail = `metadata; this node has not caught up to feature level ${level}${orStalled}`
      return new QuorateError('QUORATE_NO_LEADER', detail)
    }
    const detail = `the request needs feature level ${level}, but the cluster is at level ${this.#dependencies.metadata().state.level}`
    return new QuorateError('QUORATE_UNSUPPORTED', `${detail}${why}`)
  }

  /** Returns the nodes that prevent the cluster from reaching this feature level, each with the reason. */
  lacking(level: number): { readonly nodeId: string; readonly reason: string }[] {
    return this.#dependencies
      .metadata()
      .nodes()
      .flatMap((node) => {
        const known = this.#levelOf(node.nodeId)
        if (known === undefined) {
          // A disconnected node that is being removed does not hold back the level, because it may never return. If
          // it returns with an older version, it is refused.
          return node.leaving ? [] : [{ nodeId: node.nodeId, reason: 'is not connected' }]
        }
        return known >= level
          ? []
          : [{ nodeId: node.nodeId, reason: `supports only level ${known}` }]
      })
  }

  heldBy(): string[] {
    const next = this.#dependencies.metadata().state.level + 1
    return next > latestLevel ? [] : this.lacking(next).map(({ nodeId }) => nodeId)
  }

  #levelOf(nodeId: string): number | undefined {
    const { self, mesh } = this.#dependencies
    return nodeId === self ? this.#known : mesh().peerLevel(nodeId)
  }

  // ── this node's data directory ─────────────────────────────────────────────────────────────

  /** Marks the data directory with a feature level, unless it already has it. Calls `done` once the mark is on disk. */
  raise(level: number, done: Raised = () => {}): void {
    const { save, event, mesh } = this.#dependencies
    if (level > this.#known) {
      const detail = `this node supports feature levels up to ${this.#known}, not ${level}`
      done(new QuorateError('QUORATE_UNSUPPORTED', detail))
    } else if (level <= this.#folderLevel) done(undefined)
    else if (this.#saving !== undefined) {
      // Try again after the current write, which may be for a lower level.
      this.#saving.raised.push((error) =>
        error === undefined ? this.raise(level, done) : done(error),
      )
    } else {
      const saving = { level, raised: [done] }
      this.#saving = saving
      save(level, (cause) => {
        this.#saving = undefined
        let error: QuorateError | undefined
        if (cause === undefined) {
          this.#folderLevel = level
          event('level.folder-raised', { featureLevel: level })
          mesh().requireLevel(level)
          this.#tell()
        } else error = new QuorateError('QUORATE_STORAGE_FAILED', cause.message, { cause })
        for (const raised of saving.raised) raised(error)
      })
    }
  }

  /**
   * Adopts the feature level in the metadata, or stops the node if it does not support that level. It is called
   * whenever metadata entries have been applied.
   */
  applied({ state }: MetadataMachine): void {
    const { level } = state
    if (level > this.#known) {
      this.#dependencies.failed(
        `the cluster is at feature level ${level}, but this node supports only level ${this.#known}; upgrade it or raise --level-max`,
        'QUORATE_FORMAT_VERSION',
      )
      return
    }
    this.#clusterLevel = Math.max(this.#clusterLevel, level)
    if (level > this.#toldLevel) {
      this.#toldLevel = level
      this.#dependencies.event('level.raised', { featureLevel: level })
    }
    if (level > this.#folderLevel) this.raise(level)
    else this.#tell()
  }

  #tell(): void {
    const reached = this.#waiting.filter(({ level }) => this.has(level))
    if (reached.length === 0) return
    this.#waiting = this.#waiting.filter((each) => !reached.includes(each))
    for (const { done } of reached)
      this.#dependencies.context().host.after(0, () => done(undefined))
  }

  // ── the cluster ────────────────────────────────────────────────────────────────────────────

  /** Raises the feature level by one if this node leads the metadata and all nodes support it. Called periodically. */
  tick(): void {
    const { metadata, leadsMetadata } = this.#dependencies
    if (this.#raising || !leadsMetadata()) return
    const level = metadata().state.level + 1
    if (level > this.#known || this.lacking(level).length > 0) return
    const nodes = metadata()
      .nodes()
      .filter(({ nodeId }) => this.#levelOf(nodeId) !== undefined)
    this.#raising = true
    this.#prepare(nodes, level, (isPrepared) => {
      if (isPrepared) this.#commit(nodes, level)
      else this.#raising = false
    })
  }

  #prepare(nodes: readonly NodeRecord[], level: number, done: (isPrepared: boolean) => void): void {
    const { self, context } = this.#dependencies
    let open = nodes.length
    let isPrepared = true
    const settle = (isRaised: boolean): void => {
      isPrepared &&= isRaised
      open -= 1
      if (open === 0) done(isPrepared)
    }
    for (const { nodeId } of nodes) {
      if (nodeId === self) this.raise(level, (error) => settle(error === undefined))
      else {
        context().peers.call(nodeId, raiseMethod, { level }, (outcome) =>
          settle('value' in outcome && outcome.value >= level),
        )
      }
    }
  }

  #commit(nodes: readonly NodeRecord[], level: number): void {
    const context = this.#dependencies.context()
    const prepared = nodes.map(({ nodeId, incarnation }) => ({ nodeId, incarnation }))
    const request = withRequestId(context, { kind: 'set-level', level, prepared })
    context.metadataLog.propose(request, context.host.monotonicMs() + limits.adminTimeoutMs, () => {
      this.#raising = false
    })
  }
}
