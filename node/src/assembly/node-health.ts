// Reports whether this node is ready, and builds its row in the cluster status. It collects what the replicas report,
// and reads everything else on demand.

import type { NodeDamage } from '@quorate/protocol'
import type { HealthCheck } from '../doors/http/routes.ts'
import type { ClusterView, OwnStatus } from '../handlers/common/context.ts'
import { zonesLevel } from '../limits/level.ts'
import { limits } from '../limits/limits.ts'
import { type ShardId, type ShardKey, shardKey } from '../storage/log/log-entry.ts'
import type { DamageReport } from '../storage/storage.ts'
import type { NodeParts } from './node-parts.ts'
import { isZoneUnreported, ownZone } from './node-zone.ts'
import { OldNodes } from './old-nodes.ts'

type HealthSources = Pick<
  NodeParts,
  | 'environment'
  | 'open'
  | 'opened'
  | 'options'
  | 'directory'
  | 'leadership'
  | 'storage'
  | 'members'
  | 'machine'
  | 'guard'
  | 'fabric'
>

export class NodeHealth {
  /** The metadata leader, as this node's metadata replica knows it. */
  metadataLeader: ReturnType<ClusterView['metadataLeader']> = { node: undefined, term: 0 }
  readonly oldNodes: OldNodes
  readonly #sources: HealthSources
  readonly #halted = new Set<ShardKey>()
  readonly #retentionHeld = new Map<ShardKey, string>()
  /** The index of the metadata entry that registered this node after the process started. It is infinite until then. */
  #registeredIndex = Number.POSITIVE_INFINITY

  constructor(sources: HealthSources) {
    this.#sources = sources
    this.oldNodes = new OldNodes(sources.opened.identity.plan, sources.environment.host)
  }

  /**
   * Records the index of the metadata entry that registered this node. Once that entry is applied, the node knows
   * about all replicas that were assigned to it before it started.
   */
  registered(index: number): void {
    this.#registeredIndex = Math.min(this.#registeredIndex, index)
  }

  /** True once this node has applied every metadata change that was committed before it started. */
  get isCaughtUp(): boolean {
    return this.#sources.machine.applied.index >= this.#registeredIndex
  }

  halted(shard: ShardKey): void {
    this.#halted.add(shard)
  }

  isHalted(shard: ShardKey): boolean {
    return this.#halted.has(shard)
  }

  retentionHeld(shard: ShardKey, reason: string | undefined): void {
    if (reason === undefined) this.#retentionHeld.delete(shard)
    else this.#retentionHeld.set(shard, reason)
  }

  dropped(shard: ShardId): void {
    const key = shardKey(shard)
    this.#halted.delete(key)
    this.#retentionHeld.delete(key)
  }

  ready(): readonly HealthCheck[] {
    const { directory, leadership, members, open, guard, fabric } = this.#sources
    const nodes = members.ids().length
    const peers = leadership.peersUp.size
    return [
      { name: 'not-stopping', ok: !open.stopping() },
      { name: 'replicas-recovered', ok: this.isCaughtUp && directory.settled },
      {
        name: 'mesh-up',
        ok: peers >= Math.floor(nodes / 2),
        detail: `${peers} of ${nodes - 1} peers connected`,
      },
      { name: 'metadata-leader-known', ok: this.metadataLeader.node !== undefined },
      { name: 'access-table-known', ok: guard.current.table !== undefined },
      ...(fabric?.ready() ?? []),
      ...this.#zoneCheck(),
    ]
  }

  /**
   * Keeps a node unready until placement knows its zone. A node that started below the feature level of zones skips the
   * check, or all nodes would become unready together when the cluster reaches that level.
   */
  #zoneCheck(): HealthCheck[] {
    const sources = this.#sources
    const applies =
      ownZone(sources) !== undefined && sources.opened.identity.formatVersion >= zonesLevel
    return applies ? [{ name: 'zone-recorded', ok: !isZoneUnreported(sources) }] : []
  }

  status(): OwnStatus {
    const { opened, options, directory, leadership, storage, open } = this.#sources
    const { diskFreeBytes } = storage.metrics()
    const zone = ownZone(this.#sources)
    return {
      node: opened.identity.nodeId,
      incarnation: opened.identity.incarnation,
      version: options.version,
      http: options.httpAddress ?? null,
      address: open.address(),
      ready: this.ready().every(({ ok }) => ok),
      replicas: directory.count('running'),
      leaders: leadership.leading,
      halted: [...this.#halted],
      amnesiac: directory.amnesiac(),
      retentionHeld: [...this.#retentionHeld].map(([shard, reason]) => ({ group: shard, reason })),
      ...damageOf(storage.damage()),
      refusing: storage.writable() ?? null,
      // A simulated disk may have no limit.
      ...(diskFreeBytes !== undefined && Number.isFinite(diskFreeBytes) && { diskFreeBytes }),
      peersUp: [...leadership.peersUp].sort(),
      ...this.#timeAhead(),
      ...this.#tls(),
      ...(zone !== undefined && { zone }),
      ...(this.#sources.fabric !== undefined && { fabric: true }),
      ...this.oldNodes.status(),
    }
  }

  #tls(): Pick<OwnStatus, 'tls'> {
    const { environment, options } = this.#sources
    const certificate = environment.certificate?.()
    if (certificate === undefined) return {}
    const { expiresMs, chainExpiresMs, issuer } = certificate
    const strict = options.isStrict ?? false
    const chain = chainExpiresMs === undefined ? {} : { chainExpiresMs }
    return { tls: { strict, expiresMs, ...chain, ...(issuer !== undefined && { issuer }) } }
  }

  #timeAhead(): Pick<OwnStatus, 'timeAhead'> {
    const { leadership, storage } = this.#sources
    const wallMs = leadership.clocks.wallMs()
    const ahead = [...storage.shards]
      .map(([shard, { log }]) => ({ group: shard, aheadMs: log.lastAppendTimeMs - wallMs }))
      .filter(({ aheadMs }) => aheadMs > limits.logTimeAheadMsMax)
      .sort((one, other) => other.aheadMs - one.aheadMs)
    const [furthest] = ahead
    return furthest === undefined ? {} : { timeAhead: { groups: ahead.length, ...furthest } }
  }
}

function damageOf(reports: readonly DamageReport[]): Pick<OwnStatus, 'damage' | 'damageCount'> {
  const open = reports.flatMap(({ state, ...place }): NodeDamage[] =>
    state === 'repaired' ? [] : [{ state, ...place }],
  )
  return { damage: open.slice(0, limits.listedGroupsMax), damageCount: open.length }
}
