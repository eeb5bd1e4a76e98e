// Composition root of one broker node: storage, actors, mesh, doors and handlers are built here and
// joined; nothing here decides anything about messages. Disk, network, clock and randomness come in
// through NodeEnvironment, so the same node runs in a process (main.ts) and in the simulator.
import { type ActorRef, type ActorSystem, noProbe } from '@quorate/actors'
import { leaderEventSubject, QuorateError } from '@quorate/protocol'
import type { ApiHandler } from '../api.ts'
import { BackgroundWork, mayFail } from '../background-work.ts'
import { CoreRouter } from '../core-messaging/router.ts'
import type { HealthCheck, NatsPages } from '../doors/http/routes.ts'
import type { NatsDoor } from '../doors/nats/listener.ts'
import { connectionsPage, generalPage } from '../doors/nats/monitoring.ts'
import { apiHandlers } from '../handlers/api-handlers.ts'
import { TopicIds } from '../handlers/topic-ids.ts'
import { firstLevel } from '../level.ts'
import type { Mesh } from '../mesh/mesh.ts'
import { initialMetadata } from '../metadata/initial.ts'
import type { MetadataMachine } from '../metadata/machine.ts'
import type { MetadataMessage } from '../metadata/metadata-message.ts'
import { Metrics } from '../observe/metrics.ts'
import { PartitionDirectory } from '../partition/partition-directory.ts'
import type { NodeProbe } from '../probes.ts'
import type { LeaderHint } from '../replication/leader-table.ts'
import { SnapshotPacer } from '../replication/snapshot-pacer.ts'
import { type GroupKey, metadataGroup, parseGroupKey } from '../storage/log/log-entry.ts'
import { type LogHole, type OpenedStorage, openStorage, type Storage } from '../storage/storage.ts'
import { guardedHost } from './guarded-host.ts'
import { Later, type LaterMessage } from './later.ts'
import { ageOfNode, type NodeAge } from './node-age.ts'
import { NodeBroker } from './node-broker.ts'
import { openDoorOfNode } from './node-door.ts'
import type { NodeEnvironment, NodeOptions } from './node-environment.ts'
import { type GivenUpNodes, givenUpByNode } from './node-given-up.ts'
import { NodeHealth } from './node-health.ts'
import { NodeJournal } from './node-journal.ts'
import { NodeLeadership } from './node-leadership.ts'
import { checkLevelMax, levelOfNode, type NodeLevel } from './node-level.ts'
import { membersOfNode, type NodeMembers } from './node-members.ts'
import { createNodeMesh } from './node-mesh.ts'
import { registerNodeMetrics } from './node-metrics.ts'
import { type Registrar, registerNode } from './node-registration.ts'
import { type ReplicaWiring, spawnMetadata, spawnSupervisor } from './node-replicas.ts'
import { stopNode } from './node-stop.ts'
import { systemOfNode } from './node-system.ts'
import { NodeWatch } from './node-watch.ts'
import type { SupervisorMessage } from './partition-supervisor.ts'

export class BrokerNode {
  readonly metrics: Metrics
  readonly #environment: NodeEnvironment
  readonly #options: NodeOptions
  readonly #probe: NodeProbe
  readonly #journal: NodeJournal
  readonly #background: BackgroundWork
  readonly #opened: OpenedStorage
  readonly #system: ActorSystem
  readonly #storage: Storage
  readonly #directory = new PartitionDirectory()
  readonly #members: NodeMembers
  readonly #givenUp: GivenUpNodes
  readonly #level: NodeLevel
  readonly #age: NodeAge
  readonly #topicIds: TopicIds
  readonly #leadership: NodeLeadership
  readonly #health: NodeHealth
  readonly #later: ActorRef<LaterMessage>
  readonly #router: CoreRouter
  readonly #pacer: SnapshotPacer
  #door!: NatsDoor
  #mesh!: Mesh
  #broker!: NodeBroker
  #registrar!: Registrar
  #metadataActor!: ActorRef<MetadataMessage>
  #supervisor: ActorRef<SupervisorMessage> | undefined
  /** This node's copy of the cluster metadata, as far as it has applied them. */
  #machine: MetadataMachine
  #address = ''
  #stopping = false
  /** Its clients have been sent to other nodes. */
  #deserted = false

  private constructor(given: NodeEnvironment, options: NodeOptions, opened: OpenedStorage) {
    this.#journal = new NodeJournal(given, (work) => this.#background.count(work))
    const journal = this.#journal
    const guarded = guardedHost(given.host, (error) => journal.defect('timer', error))
    const environment = { ...given, host: guarded }
    this.#environment = environment
    this.#options = options
    this.#opened = opened
    const probe = environment.probe ?? noProbe
    this.#probe = probe
    const { host, log } = environment
    const { nodeId, plan } = opened.identity
    this.#background = new BackgroundWork(host, probe, (failure) =>
      log.error('background.failed', { ...failure }),
    )
    this.metrics = new Metrics((run) => this.#background.once('metrics', run))
    const background = this.#background
    this.#system = systemOfNode({ environment: given, name: nodeId, probe, background, journal })
    for (const { state, ...report } of opened.damage) {
      // Replicas that may not run tell so themselves.
      if (state !== 'amnesiac') log.warn('storage.damaged', { state, ...report })
    }
    this.#machine = initialMetadata(plan)
    this.#pacer = new SnapshotPacer(host)
    this.#storage = opened.start(this.#system, {
      failed: (error) => journal.failed(error.message, 'QUORATE_STORAGE_FAILED'),
      workFailed: (work, error) => background.failed({ work, error }),
      event: ({ event, ...fields }) => log.warn(event, fields),
      holeFound: (group, hole) => this.#holeFound(group, hole),
    })
    this.#members = membersOfNode(environment, options, opened.identity, () => this.#mesh)
    this.#givenUp = givenUpByNode(environment, options, this.#members, nodeId, () => this.#mesh)
    this.#level = this.#createLevel()
    this.#age = ageOfNode(environment, options, opened.identity, {
      members: this.#members,
      peers: () => (this.#level.has(2) ? this.#leadership.peersUp : []),
      broker: () => this.#broker,
      saveFailed: (error) => background.failed({ work: 'gossip', error }),
    })
    this.#topicIds = new TopicIds(plan.clusterId, plan.formatVersion > firstLevel)
    this.#leadership = new NodeLeadership({
      node: nodeId,
      clock: environment.calendar ?? host,
      metadata: () => this.#machine,
      addressOf: (node) => this.#addressOf(node),
      gossip: (peer, bytes) => this.#mesh.send(peer, 'leaders', [bytes]),
      announce: (leader) => this.#announce(leader),
      soon: (run) => host.nextTurn(() => background.once('gossip', run)),
      clockTrusted: (trusted, skewMs) =>
        log.warn(trusted ? 'clock.trusted-again' : 'clock.skewed', { skewMs }),
    })
    this.#health = this.#createHealth()
    this.#later = this.#system.spawn<LaterMessage>(
      'later',
      () => new Later((error) => journal.defect('later', error)),
    )
    this.#router = this.#createRouter()
  }

  #createHealth(): NodeHealth {
    const { nodeId, incarnation } = this.#opened.identity
    return new NodeHealth({
      identity: {
        node: nodeId,
        incarnation,
        version: this.#options.version,
        http: this.#options.httpAddress ?? null,
      },
      nodes: () => this.#members.ids().length,
      directory: this.#directory,
      leadership: this.#leadership,
      storage: this.#storage,
      address: () => this.#address,
      stopping: () => this.#stopping,
      metadata: () => this.#machine,
    })
  }

  #createRouter(): CoreRouter {
    const { host, random } = this.#environment
    return new CoreRouter({
      nodeId: this.nodeId,
      random,
      transport: {
        send: (node, kind, parts) => this.#mesh.send(node, kind, parts),
        fill: (node) => this.#mesh.coreFill(node),
      },
      after: (delayMs, run) => void host.setTimer(run, delayMs),
    })
  }

  /** Opens the data folder and the door. Throws, or calls `done` with, a QuorateError. */
  static start(
    environment: NodeEnvironment,
    options: NodeOptions,
    done: (error: QuorateError | undefined, node: BrokerNode | undefined) => void,
  ): void {
    checkLevelMax(environment.disk, options)
    const opened = openStorage(environment.disk, options.folder, {
      ...options.storage,
      random: environment.random,
      probe: environment.probe ?? noProbe,
    })
    const node = new BrokerNode(environment, options, opened)
    node.#open(done)
  }

  get nodeId(): string {
    return this.#opened.identity.nodeId
  }
  /** `host:port` that others are told; the one the door is bound to unless it is advertised. */
  get address(): string {
    return this.#address
  }

  started(): readonly HealthCheck[] {
    return this.#health.started()
  }

  ready(): readonly HealthCheck[] {
    return this.#health.ready()
  }

  /** What stock NATS tools ask for. */
  natsPages(): NatsPages {
    const door = () => this.#door.monitored(this.#environment.host.wallMs())
    return {
      varz: () => generalPage(door()),
      connz: (query) => connectionsPage(door(), query),
    }
  }

  /** Hands all leaderships over to whoever is ready for them. The node goes on, and may win others. */
  handOver(): void {
    for (const ref of [this.#metadataActor, ...this.#directory.running()]) {
      ref.send({ type: 'transfer', to: 0 })
    }
  }

  /**
   * Clean stop: readiness off, leaderships handed over (at most `limits.handOverMs`), checkpoints
   * written, WAL synced and sealed. `done` is called once; a second call changes nothing.
   */
  stop(done: () => void): void {
    if (this.#stopping) return
    this.#stopping = true
    const { host, log } = this.#environment
    log.info('node.stopping', { leading: this.#leadership.leading })
    this.#door.leave()
    stopNode({
      metadata: this.#metadataActor,
      mesh: this.#mesh,
      storage: this.#storage,
      monotonicMs: () => host.monotonicMs(),
      partitions: () => this.#directory.running(),
      leading: () => this.#leads(),
      after: (delayMs, run) => this.#broker.after(delayMs, run),
      dismissClients: (dismissed) => {
        this.#door.dismissClients(() => {
          this.#deserted = true
          dismissed()
        })
      },
      endReplicas: () => {
        this.#system.stop(this.#supervisor)
        this.#system.stop(this.#metadataActor)
      },
      end: (error) => {
        if (error !== undefined) log.error('storage.close-failed', { error })
        this.#door.close()
        this.#system.stop()
        done()
      },
    })
  }

  /** Something that a peer could lead instead. */
  #leads(): boolean {
    if (this.#leadership.peersUp.size === 0) return false
    const isMetadataHere = this.#health.metadataLeader.node === this.nodeId
    return isMetadataHere || this.#leadership.handable > 0
  }

  // ── start ──────────────────────────────────────────────────────────────────────────────────

  #open(done: (error: QuorateError | undefined, node: BrokerNode | undefined) => void): void {
    let handler: ApiHandler | undefined
    const { identity } = this.#opened
    const parts = {
      environment: this.#environment,
      options: this.#options,
      identity,
      router: this.#router,
      mesh: () => this.#mesh,
      otherAddresses: () => this.#otherAddresses(),
      handler: () => handler,
    }
    openDoorOfNode(parts, (error, door, address) => {
      if (door === undefined) {
        this.#storage.close(() => this.#environment.host.nextTurn(() => this.#system.stop()))
        done(error, undefined)
        return
      }
      this.#door = door
      this.#address = address!
      handler = this.#join()
      done(undefined, this)
    })
  }

  /** The door is open and the address known: links to peers, replicas and handlers start. */
  #join(): ApiHandler {
    let handle: ApiHandler | undefined
    const handler: ApiHandler = (request) => {
      // quorate's own client goes elsewhere at once. Others stay until they are sent away.
      const refuses = request.impatient ? this.#deserted : this.#stopping
      if (refuses && request.verb !== 'status') {
        throw new QuorateError('QUORATE_SHUTTING_DOWN')
      }
      handle!(request)
    }
    this.#mesh = createNodeMesh({
      environment: this.#environment,
      system: this.#system,
      opened: this.#opened,
      members: this.#members,
      givenUp: this.#givenUp,
      level: this.#level,
      age: this.#age,
      version: this.#options.version,
      address: this.#address,
      pinned: this.#options.peers,
      limits: this.#options.mesh,
      router: this.#router,
      directory: this.#directory,
      leadership: this.#leadership,
      background: this.#background,
      handler,
      entries: { storage: this.#storage, admits: (bytes) => this.#pacer.admits(bytes) },
      metadata: () => this.#metadataActor,
      broker: () => this.#broker,
    })
    const wiring = this.#replicaWiring()
    this.#metadataActor = spawnMetadata(wiring)
    this.#broker = this.#createBroker()
    handle = apiHandlers(this.#broker, () => this.#leadership.clocks.wallMs())
    this.#registrar = this.#createRegistrar()
    this.#supervisor = spawnSupervisor(wiring)
    this.#spawnWatch()
    registerNode(this.#registrar)
    registerNodeMetrics(this.metrics, {
      storage: this.#storage,
      mesh: this.#mesh,
      door: this.#door,
      router: this.#router,
      leading: () => this.#leadership.leading,
      replicas: () => this.#directory.count('running'),
      elections: () => this.#journal.electionsWon,
      failures: () => this.#background.counts,
      actors: () => this.#system.statistics,
    })
    return handler
  }

  #replicaWiring(): ReplicaWiring {
    return {
      host: this.#environment.host,
      pacer: this.#pacer,
      isGone: (group, replica, node) =>
        this.#machine.isGoneForGood(group, replica) ||
        this.#members.isOutlived(this.#machine, group, replica) ||
        this.#givenUp.has(node),
      system: this.#system,
      storage: this.#storage,
      probe: this.#probe,
      opened: this.#opened,
      mesh: this.#mesh,
      directory: this.#directory,
      leadership: this.#leadership,
      health: this.#health,
      level: this.#level,
      timing: this.#options.timing,
      session: this.#environment.session,
      metadata: () => this.#machine,
      metadataApplied: (machine, topicsChanged) => {
        this.#machine = machine
        this.#level.applied(machine)
        if (!topicsChanged) return
        this.#members.learn({ index: machine.applied.index, nodes: machine.nodes() })
        this.#leadership.topicsChanged()
        this.#supervisor?.reply({ type: 'reconcile' })
      },
      broker: () => this.#broker,
      addressOf: (node) => this.#addressOf(node),
      tell: () => this.#registrar,
      journal: this.#journal,
      background: this.#background,
    }
  }

  #createBroker(): NodeBroker {
    const { host, random, session } = this.#environment
    return new NodeBroker({
      node: this.nodeId,
      session,
      clock: host,
      random,
      autoCreateTopics: this.#options.autoCreateTopics,
      leaders: this.#leadership.table,
      directory: this.#directory,
      mesh: this.#mesh,
      metadataActor: this.#metadataActor,
      givenUp: this.#givenUp,
      level: this.#level,
      topicIds: this.#topicIds,
      later: this.#later,
      metadata: () => this.#machine,
      addressOf: (node) => this.#addressOf(node),
      members: () => this.#members.all(),
      nodeIds: () => this.#members.ids(),
      status: () => this.#health.status(),
      metadataLeader: () => this.#health.metadataLeader,
      defect: (subject, error) => this.#journal.defect(subject, error),
    })
  }

  #createLevel(): NodeLevel {
    return levelOfNode(this.#environment, this.#options, this.#opened.identity, {
      metadata: () => this.#machine,
      leadsMetadata: () => this.#health.metadataLeader.node === this.nodeId,
      mesh: () => this.#mesh,
      broker: () => this.#broker,
    })
  }

  #createRegistrar(): Registrar {
    const { nodeId, incarnation } = this.#opened.identity
    return {
      broker: this.#broker,
      node: { nodeId, incarnation },
      address: this.#address,
      httpAddress: this.#options.httpAddress ?? '',
      stopping: () => this.#stopping,
      registered: (index) => this.#health.registered(index),
      refused: ({ kind }, { code, detail }) => {
        const { log } = this.#environment
        if (kind === 'register-node') log.error('node.registration-refused', { code, detail })
        else log.info('node.request-refused', { kind, code, detail })
      },
    }
  }

  #spawnWatch(): void {
    const watched = {
      walOutstandingSinceMs: () => this.#storage.metrics().walOutstandingSinceMs,
      handOver: () => this.handOver(),
      raiseLevel: () => this.#level.look(),
      tellTime: () => this.#background.attempt('gossip', () => this.#leadership.tellTime()),
      growOlder: () => this.#background.attempt('gossip', () => this.#age.grow()),
      compareClocks: () => this.#background.attempt('clock', () => this.#leadership.clocks.look()),
      mayFail: () => mayFail(this.#probe, 'watch'),
      event: (name: string, fields: Readonly<Record<string, unknown>>) =>
        this.#journal.event(name, fields),
    }
    this.#system.spawn<'look'>('watch', () => new NodeWatch(watched))
  }

  // ── running ────────────────────────────────────────────────────────────────────────────────

  #addressOf(node: string): string | undefined {
    if (node === this.nodeId) return this.#address
    return this.#machine.nodeById(node)?.address ?? this.#members.get(node)?.address
  }

  /** Of the members, also of those that are down. */
  #otherAddresses(): string[] {
    const others = this.#members.ids().filter((node) => node !== this.nodeId)
    return others.flatMap((node) => this.#addressOf(node) ?? [])
  }

  #announce(leader: LeaderHint): void {
    const topicId = this.#topicIds.toClient(leader.topicId)
    this.#door.pushEvent(leaderEventSubject, { ...leader, topicId })
  }

  #holeFound(key: GroupKey, hole: LogHole): void {
    const { file, from, to, firstIndex, lastIndex } = hole
    this.#journal.event('storage.damaged', { group: key, file, from, to, firstIndex, lastIndex })
    const group = parseGroupKey(key)
    if (group.topicId === metadataGroup.topicId) this.#metadataActor.reply({ type: 'holes' })
    else this.#directory.ref(group)?.reply({ type: 'holes' })
  }
}
