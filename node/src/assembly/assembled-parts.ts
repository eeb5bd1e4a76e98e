// Creates the parts of a node that need no network address, and can therefore exist before its door opens: storage,
// the actor system, its view of the cluster and its health. node.ts adds the door, the mesh, the replicas and the
// handlers.

import { type ActorRef, ActorSystem, noProbe } from '@quorate/actors'
import type { Guard } from '../access/guard.ts'
import { Logins } from '../access/logins.ts'
import { Quotas } from '../access/quotas.ts'
import type { NodeEnvironment, NodeOptions } from '../config/node-environment.ts'
import { CoreRouter } from '../core-messaging/router.ts'
import { guardedHost, Later, type LaterMessage } from '../duties/later.ts'
import { NodeAccess } from '../duties/node-access.ts'
import { NodeAge } from '../duties/node-age.ts'
import { NodeChanges } from '../duties/node-changes.ts'
import { NodeFabric } from '../duties/node-fabric.ts'
import { NodeFullDisk } from '../duties/node-full-disk.ts'
import { GivenUpNodes } from '../duties/node-given-up.ts'
import { NodeHealth } from '../duties/node-health.ts'
import { NodeJournal } from '../duties/node-journal.ts'
import { NodeLeadership } from '../duties/node-leadership.ts'
import { NodeLevel } from '../duties/node-level.ts'
import { NodeMembers } from '../duties/node-members.ts'
import { NodeMemory } from '../duties/node-memory.ts'
import type { NodeParts, OpenNode } from '../duties/node-parts.ts'
import { defaultLagMs, diskReserves, NodePressure } from '../duties/node-pressure.ts'
import { NodeSecrets } from '../duties/node-secrets.ts'
import { TopicIds } from '../handlers/common/topic-ids.ts'
import { ratePeers } from '../handlers/consumers/rate-loans.ts'
import { moveDependencies } from '../handlers/dead-letters/moves.ts'
import { RequestTimes } from '../handlers/request-times.ts'
import { otherPartitions } from '../handlers/transactions/transact.ts'
import { firstLevel, sizeLevel } from '../limits/level.ts'
import { memoryShares, recommendedMemory } from '../limits/memory-shares.ts'
import { defaultMeshLimits } from '../mesh/limits.ts'
import type { Network } from '../mesh/network.ts'
import { initialMetadata } from '../metadata/initial.ts'
import { kafkaTopicOf } from '../metadata/kafka-groups.ts'
import type { MetadataMachine } from '../metadata/machine.ts'
import { BackgroundWork, type WorkName } from '../observe/background-work.ts'
import { Metrics } from '../observe/metrics.ts'
import type { NodeProbe } from '../observe/probes.ts'
import { BatchDecoder } from '../partition/decoding/batch-decoder.ts'
import {
  createSharedServices,
  type SharedServices,
} from '../partition/interface/shared-services.ts'
import { PartitionDirectory } from '../partition/partition-directory.ts'
import { NodeLiveness } from '../replication/node-liveness.ts'
import { SnapshotPacer } from '../replication/snapshot-pacer.ts'
import { TimeShares } from '../scheduling/time-shares.ts'
import { readGivenUpSync, saveGivenUp } from '../storage/folder/given-up-file.ts'
import { saveIdentity } from '../storage/folder/identity.ts'
import { readMembersSync, saveMembers } from '../storage/folder/members-file.ts'
import { defaultDiskReserveBytes } from '../storage/folder/options.ts'
import { metadataShard, parseShardKey, type ShardKey } from '../storage/log/log-entry.ts'
import type { LogHole, OpenedStorage, Storage } from '../storage/storage.ts'

/** The actors that do only background work. The runtime restarts them after a failure. */
const workOfActor: Readonly<Record<string, WorkName>> = {
  scrubber: 'scrub',
  'disk-space': 'disk-space',
  watch: 'watch',
}

export class AssembledParts implements NodeParts {
  readonly nodeId: string
  readonly open: OpenNode
  readonly metrics: Metrics
  readonly requestTimes: RequestTimes
  readonly environment: NodeEnvironment
  readonly options: NodeOptions
  readonly probe: NodeProbe
  readonly journal: NodeJournal
  readonly background: BackgroundWork
  readonly opened: OpenedStorage
  readonly system: ActorSystem
  readonly storage: Storage
  readonly directory = new PartitionDirectory()
  readonly guard: Guard
  readonly logins: Logins
  readonly quotas: Quotas
  readonly shares: TimeShares
  readonly secrets: NodeSecrets
  readonly access: NodeAccess
  readonly members: NodeMembers
  readonly givenUp: GivenUpNodes
  readonly level: NodeLevel
  readonly age: NodeAge
  readonly topicIds: TopicIds
  readonly leadership: NodeLeadership
  readonly health: NodeHealth
  readonly changes: NodeChanges
  readonly later: ActorRef<LaterMessage>
  readonly shared: SharedServices
  readonly memory: NodeMemory
  readonly pressure: NodePressure
  readonly router: CoreRouter
  readonly pacer: SnapshotPacer
  readonly liveness: NodeLiveness
  readonly fabric: NodeFabric | undefined
  readonly network: Network
  machine: MetadataMachine

  constructor(given: NodeEnvironment, options: NodeOptions, opened: OpenedStorage, open: OpenNode) {
    this.open = open
    this.nodeId = opened.identity.nodeId
    this.journal = new NodeJournal(given, (work) => this.background.count(work))
    const journal = this.journal
    const guarded = guardedHost(given.host, (error) => journal.defect('timer', error))
    const environment = { ...given, host: guarded }
    this.environment = environment
    this.options = options
    this.opened = opened
    this.probe = environment.probe ?? noProbe
    const { host, log } = environment
    const { plan } = opened.identity
    this.background = new BackgroundWork(host, this.probe, (failure) =>
      log.error('background.failed', { ...failure }),
    )
    this.metrics = new Metrics((run) => this.background.once('metrics', run))
    this.requestTimes = new RequestTimes(host)
    this.system = this.#createSystem(given)
    for (const { state, ...report } of opened.damage) {
      // A replica that has lost its files (`amnesiac`) is reported later, in a separate event.
      if (state !== 'amnesiac') log.warn('storage.damaged', { state, ...report })
    }
    this.machine = initialMetadata(plan)
    this.pacer = new SnapshotPacer(host)
    this.storage = opened.start(this.system, {
      failed: (error) => journal.failed(error.message, 'QUORATE_STORAGE_FAILED'),
      workFailed: (work, error) => this.background.failed({ work, error }),
      event: ({ event, ...fields }) => log.warn(event, fields),
      holeFound: (shard, hole) => this.#holeFound(shard, hole),
      evicted: (shard) => this.directory.get(shard)?.host?.evicted(),
    })
    this.access = new NodeAccess(this)
    this.guard = this.access.guard
    this.secrets = new NodeSecrets(this)
    this.logins = this.#createLogins()
    this.quotas = new Quotas(this.guard.current, host)
    this.shares = new TimeShares(host)
    this.members = this.#createMembers()
    this.givenUp = this.#createGivenUp()
    this.level = this.#createLevel()
    this.age = new NodeAge(this)
    const origins = plan.restore?.origins
    this.topicIds = new TopicIds(
      plan.clusterId,
      plan.formatVersion > firstLevel,
      origins,
      () => kafkaTopicOf(this.machine.state)?.id,
    )
    this.leadership = new NodeLeadership(this)
    this.health = new NodeHealth(this)
    this.changes = new NodeChanges(this)
    this.later = this.system.spawn<LaterMessage>(
      'later',
      () => new Later((error) => journal.defect('later', error)),
    )
    this.router = this.#createRouter()
    this.shared = this.#createShared()
    this.memory = this.#createMemory()
    this.pressure = this.#createPressure()
    this.liveness = this.#createLiveness()
    this.fabric = given.fabric && new NodeFabric(this, given.fabric)
    this.network = this.fabric ?? given.network
  }

  #createLiveness(): NodeLiveness {
    return new NodeLiveness({
      host: this.environment.host,
      bootId: this.environment.session,
      timing: this.options.timing,
      probe: this.probe,
      isEnabled: () => this.level.has(sizeLevel),
      afterActors: (run) => !this.system.idle && this.later.reply({ due: run }),
      send: (node, message) => this.open.mesh().sendNodeHeartbeat(node, message),
    })
  }

  #createLogins(): Logins {
    const { host, nonce, hashPassword, tokenVerifier } = this.environment
    return new Logins({
      guard: this.guard,
      secrets: this.secrets,
      host,
      nonce,
      hashPassword,
      tokenVerifier,
      verifiesCertificates: () => this.environment.certificate?.()?.verifiesClients === true,
    })
  }

  #createMemory(): NodeMemory {
    const { environment, shared, probe } = this
    return new NodeMemory({
      limits: shared.memory,
      meter: environment.memoryMeter,
      probe,
      log: environment.log,
      tell: (shortage) => {
        shared.shortages.told(this.nodeId, shortage)
        this.leadership.tellTime()
      },
    })
  }

  #createPressure(): NodePressure {
    const { leadership, options, environment } = this
    const { groups, degrading } = this.shared
    const { diskReserveBytes = defaultDiskReserveBytes } = options.storage ?? {}
    const limits = {
      freeDiskBytes: diskReserves * diskReserveBytes,
      memoryBytes: 0,
      lagMs: defaultLagMs,
    }
    return new NodePressure({
      limits: { ...limits, ...options.degrade },
      fullDisk: new NodeFullDisk(this),
      memory: this.memory,
      groups,
      degrading,
      metadata: () => this.machine,
      freeDiskBytes: () => this.storage.metrics().diskFreeBytes,
      memoryBytes: () => environment.memoryBytes?.(),
      tell: (pressure, isNews) => {
        degrading.told(this.nodeId, pressure)
        leadership.pressure = pressure
        if (!isNews) return
        leadership.tellTime()
        if (pressure === undefined) environment.log.info('node.relieved')
        else environment.log.warn('node.strained', { ...pressure })
      },
    })
  }

  #createShared(): SharedServices {
    return createSharedServices({
      decoder: new BatchDecoder(this.shares, this.environment.inflater),
      memory: { ...memoryShares(recommendedMemory), ...this.options.memory },
      held: {
        led: new Map(),
        backlogged: new Set(),
        others: otherPartitions(this.open.context),
        clusterTimeMs: () => this.leadership.clocks.wallMs(),
        earliestTimeMs: () => this.leadership.clocks.earliestMs(),
      },
      beat: () => this.liveness.beat(),
      host: this.environment.host,
      probe: this.probe,
      level: this.level,
      evictionLimits: this.options.evictions,
      moves: moveDependencies(this.open.context),
      isCaughtUp: () => this.health.isCaughtUp,
      peers: ratePeers(this.nodeId, this.open.context),
      contactMs: this.options.timing.electionTimeoutMinMs,
      overlapMs: overlapMs(this.options),
      metadata: () => this.machine,
      event: (name, fields) => this.journal.event(name, fields),
      defect: (error) => this.journal.defect('delivery', error),
    })
  }

  #createRouter(): CoreRouter {
    const { host, random } = this.environment
    return new CoreRouter({
      nodeId: this.nodeId,
      random,
      transport: {
        send: (node, kind, parts) => this.open.mesh().send(node, kind, parts),
        fill: (node) => this.open.mesh().coreFill(node),
      },
      after: (delayMs, run) => void host.setTimer(run, delayMs),
    })
  }

  /**
   * Creates the actor system. Actors that do background work are restarted after a failure. If the runtime gives up
   * on any other actor, the node stops.
   */
  #createSystem({ host, random, log }: NodeEnvironment): ActorSystem {
    return new ActorSystem({
      name: this.nodeId,
      host,
      random,
      probe: this.probe,
      failed: (error, path) => {
        const work = workOfActor[path]
        if (work === undefined) log.error('actor.failed', { path, error })
        else this.background.failed({ work, error })
      },
      escalated: (error, path) =>
        this.journal.failed(`${path}: ${String(error)}`, 'QUORATE_INTERNAL'),
    })
  }

  #createMembers(): NodeMembers {
    const { disk, log } = this.environment
    const { folder, peers: pinned } = this.options
    return new NodeMembers({
      self: this.nodeId,
      plan: this.opened.identity.plan,
      saved: readMembersSync(disk, folder),
      pinned,
      mesh: this.open.mesh,
      save: (members, done) => saveMembers(disk, folder, members, done),
      saveFailed: (error) => log.warn('members.save-failed', { reason: error.message }),
    })
  }

  #createGivenUp(): GivenUpNodes {
    const { disk, log } = this.environment
    return new GivenUpNodes({
      self: this.nodeId,
      found: readGivenUpSync(disk, this.options.folder),
      members: this.members,
      mesh: this.open.mesh,
      save: (nodes, done) => saveGivenUp(disk, this.options.folder, nodes, done),
      event: (name, fields) => log.warn(name, fields),
    })
  }

  #createLevel(): NodeLevel {
    const { disk, log, failed } = this.environment
    const { folder, levelMax } = this.options
    const { identity } = this.opened
    return new NodeLevel({
      self: this.nodeId,
      levelMax,
      folderLevel: identity.formatVersion,
      metadata: () => this.machine,
      leadsMetadata: () => this.health.metadataLeader.node === this.nodeId,
      mesh: this.open.mesh,
      context: this.open.context,
      save: (level, done) =>
        this.access.prepareFor(level, (error) => {
          const saved: typeof done = (failure) => {
            if (failure === undefined) {
              this.storage.raiseLevel(level)
              this.environment.levelRaised?.(level)
            }
            done(failure)
          }
          if (error !== undefined) done(error)
          else saveIdentity(disk, folder, { ...identity, formatVersion: level }, saved)
        }),
      event: (name, fields) => log.info(name, fields),
      failed,
    })
  }

  addressOf(node: string): string | undefined {
    if (node === this.nodeId) return this.open.address()
    return this.machine.nodeById(node)?.address ?? this.members.get(node)?.address
  }

  otherAddresses(): string[] {
    const others = this.members.ids().filter((node) => node !== this.nodeId)
    return others.flatMap((node) => this.addressOf(node) ?? [])
  }

  #holeFound(key: ShardKey, hole: LogHole): void {
    const { file, from, to, firstIndex, lastIndex } = hole
    this.journal.event('storage.damaged', { group: key, file, from, to, firstIndex, lastIndex })
    const shard = parseShardKey(key)
    if (shard.topicId === metadataShard.topicId) this.open.metadataActor().reply({ type: 'holes' })
    else this.directory.ref(shard)?.reply({ type: 'holes' })
  }
}

/** Returns how long a leader that is cut off may still hand out records after an early election has replaced it. */
function overlapMs({ mesh, timing }: NodeOptions): number {
  const suspectAfterMs = mesh?.suspectAfterMs ?? defaultMeshLimits.suspectAfterMs
  return suspectAfterMs === 0 ? 0 : Math.max(0, timing.electionTimeoutMinMs - suspectAfterMs)
}
