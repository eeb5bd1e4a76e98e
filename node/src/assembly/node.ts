// The composition root of one node. It opens the door, connects the mesh, the replicas and the handlers to the parts
// from assembled-parts.ts, and stops them all again. The disk, network, clock and randomness come from `NodeEnvironment`,
// so the same code runs in a real process (main.ts) and in the simulator.

import { type ActorRef, noProbe } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'
import type { Dispatch } from '../api/request.ts'
import type { NodeEnvironment, NodeOptions } from '../config/node-environment.ts'
import type { ApiNode } from '../doors/http/identity.ts'
import type { HttpAccess } from '../doors/http/login.ts'
import type { HealthCheck, NatsPages } from '../doors/http/routes.ts'
import type { KafkaDoor } from '../doors/kafka/listener.ts'
import { natsLimitsWithin } from '../doors/nats/limits.ts'
import { type NatsDoor, openNatsDoor } from '../doors/nats/listener.ts'
import { connectionsPage, generalPage } from '../doors/nats/monitoring.ts'
import { natsAdapter } from '../doors/nats/operations.ts'
import { MeshPeers } from '../doors/nats/peers.ts'
import type { WireHandler } from '../doors/nats/wire.ts'
import { accessTableMethod } from '../duties/access-transfer.ts'
import { encryptLinks, encryptMethod } from '../duties/link-encryption.ts'
import { ageMethod } from '../duties/node-age.ts'
import { checkLevelMax, raiseMethod } from '../duties/node-level.ts'
import { clusterMembersMethod } from '../duties/node-members.ts'
import type { NodeParts } from '../duties/node-parts.ts'
import { Registrar } from '../duties/node-registration.ts'
import { type ShardTerm, stopNode } from '../duties/node-stop.ts'
import { NodeWatch, type Watched } from '../duties/node-watch.ts'
import { admit } from '../duties/request-admission.ts'
import { DiskMeter, topicSizesMethod } from '../handlers/activity/disk-meter.ts'
import type { DispatchWithHandler, NodeContext } from '../handlers/common/context.ts'
import { mayHaveQuorum } from '../handlers/common/metadata.ts'
import { SettingsReview } from '../handlers/consumers/settings-review.ts'
import { createDispatch, createPrecheck } from '../handlers/dispatch.ts'
import { CoordinatorHandover } from '../handlers/kafka/coordinator-handover.ts'
import { OffsetMirror } from '../handlers/kafka/mirror.ts'
import { peerMethods } from '../handlers/modules.ts'
import { ClosingTopics } from '../handlers/topics/delete.ts'
import type { Mesh } from '../mesh/mesh.ts'
import { proposeMethod, readMethod } from '../metadata/metadata-forwarder.ts'
import type { MetadataMessage } from '../metadata/metadata-message.ts'
import { registerNodeMetrics } from '../metrics/node-metrics.ts'
import { mayFail } from '../observe/background-work.ts'
import type { Metrics } from '../observe/metrics.ts'
import type { SupervisorMessage } from '../partition/partition-supervisor.ts'
import { entriesMethod, type RepairSource, stateMethod } from '../replication/repair-methods.ts'
import { planNode } from '../storage/folder/plan.ts'
import { shardKey } from '../storage/log/log-entry.ts'
import { type OpenedStorage, openStorage } from '../storage/storage.ts'
import { parseAddress } from '../text/address.ts'
import { AssembledParts } from './assembled-parts.ts'
import { createContext } from './node-context.ts'
import { createKafkaDoor } from './node-kafka-door.ts'
import { createNodeMesh } from './node-mesh.ts'
import { spawnMetadata, spawnSupervisor } from './node-replicas.ts'

/** The handlers' services, plus what the peer methods in duties/ and replication/ need. */
interface PeerContext extends NodeContext {
  readonly metadataActor: ActorRef<MetadataMessage>
  readonly level: NodeParts['level']
  readonly age: NodeParts['age']
  readonly mesh: Mesh
  readonly repairSource: RepairSource
}

export class BrokerNode {
  readonly metrics: Metrics
  readonly #parts: NodeParts
  readonly #kafkaDoor: KafkaDoor | undefined
  #door!: NatsDoor
  #mesh!: Mesh
  #context!: PeerContext
  #dispatch!: DispatchWithHandler
  #metadataActor!: ActorRef<MetadataMessage>
  #supervisor: ActorRef<SupervisorMessage> | undefined
  /** The number of the latest NATS or Kafka connection. /connz lists both kinds, so they share the numbering. */
  #connectionId = 0
  readonly #nextConnectionId = (): number => ++this.#connectionId
  #address = ''
  #stopping = false
  #deserted = false

  private constructor(environment: NodeEnvironment, options: NodeOptions, opened: OpenedStorage) {
    this.#parts = new AssembledParts(environment, options, opened, {
      door: () => this.#door,
      kafkaDoor: () => this.#kafkaDoor,
      kafkaAddress: () => this.kafkaAddress,
      mesh: () => this.#mesh,
      context: () => this.#context,
      metadataActor: () => this.#metadataActor,
      address: () => this.#address,
      stopping: () => this.#stopping,
      deserted: () => this.#deserted,
    })
    this.metrics = this.#parts.metrics
    this.#kafkaDoor = createKafkaDoor(this.#parts, this.#nextConnectionId, (call, handler) => {
      // Like standard NATS clients, Kafka clients are served until a stopping node disconnects them.
      admit(this.#parts, { verb: call.verb, hasShortTimeout: true })
      this.#dispatch(call, handler)
    })
  }

  /** Opens the data directory and the door. On failure, it either throws a QuorateError or passes one to `done`. */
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
    return this.#parts.nodeId
  }
  /** The advertised `host:port`, which by default is the address that the door is bound to. */
  get address(): string {
    return this.#address
  }

  /** The `host:port` that is advertised to Kafka clients, or undefined if the node serves none. */
  get kafkaAddress(): string | undefined {
    return this.#kafkaDoor?.address
  }

  started(): readonly HealthCheck[] {
    return [{ name: 'storage', ok: true }]
  }

  ready(): readonly HealthCheck[] {
    return this.#parts.health.ready()
  }

  get access(): HttpAccess {
    return this.#parts
  }

  /** The held records of the partitions that this node leads. A test cluster asks them what is due next. */
  get held(): PeerContext['held'] {
    return this.#context.held
  }

  /** What the HTTP API needs from this node. */
  get api(): ApiNode {
    const { nodeId, guard, logins, quotas, shares, secrets, options, opened } = this.#parts
    const dispatch: Dispatch = (call) => {
      admit(this.#parts, call)
      this.#dispatch(call)
    }
    const { clusterId } = opened.identity
    const { host } = parseAddress(this.#address)
    const { version } = options
    const precheck = createPrecheck(this.#context)
    return {
      nodeId,
      clusterId,
      host,
      version,
      guard,
      logins,
      quotas,
      shares,
      secrets,
      dispatch,
      precheck,
    }
  }

  /** Returns the monitoring pages that standard NATS tools request. */
  natsPages(): NatsPages {
    const door = () => this.#door.monitored(this.#parts.environment.host.wallMs())
    return {
      varz: () => generalPage(door()),
      connz: (query) => connectionsPage(door(), query, this.#kafkaDoor?.openConnections()),
    }
  }

  /**
   * Asks each replica that leads its shard to transfer the leadership to another node. The node may still win later
   * elections.
   */
  handOver(): void {
    this.#metadataActor.send({ type: 'transfer', to: 0 })
    for (const ref of this.#parts.directory.running())
      ref.send({ type: 'transfer', to: 0, urgent: true })
  }

  /**
   * Shuts down gracefully: reports not ready, waits for consumers, hands over leaderships, writes checkpoints, and
   * fsyncs and seals the WAL. `done` is called once. A second call of `stop` has no effect.
   */
  stop(done: () => void): void {
    const parts = this.#parts
    if (this.#stopping) return
    this.#stopping = true
    const { host, log } = parts.environment
    log.info('node.stopping', { leading: parts.leadership.leading })
    // The peers can then detect every copy of the data directory that was taken while the node ran.
    parts.background.once('gossip', () => parts.age.grow())
    this.#door.leave()
    parts.fabric?.leave()
    parts.shared.groups.leave()
    parts.shared.checks.close()
    stopNode({
      metadata: this.#metadataActor,
      mesh: this.#mesh,
      storage: parts.storage,
      monotonicMs: () => host.monotonicMs(),
      partitions: () => parts.directory.running(),
      leaderships: () => this.#leaderships(),
      draining: () => parts.shared.groups.isDraining,
      after: (delayMs, run) => this.#context.host.after(delayMs, run),
      dismissClients: (dismissed) => {
        const dismiss = (): void =>
          this.#door.dismissClients(() => {
            this.#deserted = true
            dismissed()
          })
        const drain = (): void => (parts.fabric ? parts.fabric.drain(dismiss) : dismiss())
        if (this.#kafkaDoor === undefined) drain()
        else this.#kafkaDoor.dismissClients(drain)
      },
      endReplicas: () => {
        parts.system.stop(this.#supervisor)
        parts.system.stop(this.#metadataActor)
      },
      end: (error) => {
        if (error !== undefined) log.error('storage.close-failed', { error })
        parts.shared.groups.close()
        this.#door.close()
        this.#kafkaDoor?.close()
        parts.fabric?.close()
        parts.guard.audit.flush()
        parts.system.stop()
        done()
      },
    })
  }

  /** Returns the shards that this node leads and that a peer could lead instead. */
  #leaderships(): ShardTerm[] {
    const { leadership, health } = this.#parts
    if (leadership.peersUp.size === 0) return []
    const { node, term } = health.metadataLeader
    const partitions = leadership.handable.map((hint) => ({
      shard: shardKey(hint),
      term: hint.term,
    }))
    return node === this.nodeId ? [{ shard: 'metadata', term }, ...partitions] : partitions
  }

  // ── start ──────────────────────────────────────────────────────────────────────────────────

  /** Opens the Kafka door first, because its address must be known when the NATS door opens and the node registers. */
  #open(done: (error: QuorateError | undefined, node: BrokerNode | undefined) => void): void {
    const parts = this.#parts
    const { nodeId, environment, options } = parts
    const planned = planNode(parts.opened.identity.plan, nodeId)
    if (planned === undefined)
      throw new Error(`${nodeId} is not in the cluster plan of its data directory`)
    const addresses = options.bind(planned.address)
    const failed = (error: QuorateError): void => {
      this.#kafkaDoor?.close()
      parts.fabric?.close()
      parts.storage.close(() => environment.host.nextTurn(() => parts.system.stop()))
      done(error, undefined)
    }
    const openNats = (): void =>
      this.#openNats(addresses, (error) => (error ? failed(error) : done(undefined, this)))
    if (this.#kafkaDoor === undefined) openNats()
    else this.#kafkaDoor.open(environment.network, (error) => (error ? failed(error) : openNats()))
  }

  #openNats(
    { listen, advertise }: ReturnType<NodeOptions['bind']>,
    done: (error: QuorateError | undefined) => void,
  ): void {
    const parts = this.#parts
    const { nodeId, environment, options, network } = parts
    const { host, log, session: bootId } = environment
    const { plan } = parts.opened.identity
    let handler: WireHandler = () => {
      throw new QuorateError('QUORATE_SHUTTING_DOWN', 'the node is starting')
    }
    openNatsDoor(
      {
        network,
        host,
        address: listen,
        nodeId,
        serverId: `${nodeId}-${bootId}`,
        version: options.version,
        cluster: plan.clusterId,
        otherNodes: () => parts.otherAddresses(),
        nonce: () => environment.nonce(),
        nextConnectionId: this.#nextConnectionId,
        router: parts.router,
        guard: parts.guard,
        logins: parts.logins,
        quotas: parts.quotas,
        shares: parts.shares,
        certificate: () => environment.certificate?.(),
        api: (request) => handler(request),
        limits: natsLimitsWithin(parts.shared.memory),
        isMemoryShort: () => parts.memory.shortage !== undefined,
        acceptor: { accept: (...call) => this.#mesh.accept(...call) },
        log,
      },
      (error, door) => {
        if (door === undefined) {
          done(error)
          return
        }
        this.#door = door
        this.#address = advertise ?? door.address
        door.advertise(this.#address)
        handler = this.#join()
        parts.fabric?.serve(this.#address, door)
        done(undefined)
      },
    )
  }

  /** Starts the mesh, the replicas and the handlers. The door must be open, so that the node's address is known. */
  #join(): WireHandler {
    const parts = this.#parts
    let handle: WireHandler | undefined
    const handler: WireHandler = (request) => {
      admit(this.#parts, request)
      handle!(request)
    }
    const peers = this.#createPeers(handler)
    const { level, age, journal } = parts
    const registrar = new Registrar(parts)
    this.#mesh = createNodeMesh(parts, peers)
    this.#metadataActor = spawnMetadata(parts, peers, registrar, () =>
      this.#supervisor?.reply({ type: 'reconcile' }),
    )
    this.#context = {
      ...createContext(parts, peers),
      metadataActor: this.#metadataActor,
      level,
      age,
      mesh: this.#mesh,
      repairSource: { storage: parts.storage, pacer: parts.pacer },
    }
    this.#dispatch = createDispatch(this.#context, {
      defect: (verb, error) => journal.defect(verb, error),
      times: parts.requestTimes,
    })
    handle = natsAdapter(this.#dispatch, {
      precheck: createPrecheck(this.#context),
      shares: parts.shares,
    })
    handle = parts.environment.witness?.serving(this.#context, handle) ?? handle
    this.#supervisor = spawnSupervisor(parts, peers, registrar)
    this.#spawnWatch()
    registrar.registerNode()
    registerNodeMetrics(this.metrics, parts)
    return handler
  }

  #createPeers(api: WireHandler): MeshPeers<PeerContext> {
    const { nodeId, members, journal } = this.#parts
    return new MeshPeers<PeerContext>({
      self: nodeId,
      methods: [
        ...peerMethods,
        proposeMethod,
        readMethod,
        clusterMembersMethod,
        raiseMethod,
        ageMethod,
        topicSizesMethod,
        accessTableMethod,
        encryptMethod,
        entriesMethod,
        stateMethod,
      ],
      mesh: () => this.#mesh,
      context: () => this.#context,
      nodesUp: () => members.ids().filter((node) => this.#context.cluster.isUp(node)),
      api,
      defect: (subject, error) => journal.defect(subject, error),
    })
  }

  /** Samples the history of rates. A failure must not restart the watch, which also detects a stalled disk. */
  #sampleHistory(): void {
    const { shared, background } = this.#parts
    try {
      shared.history.tick(mayHaveQuorum(this.#context))
    } catch (error) {
      background.failed({ work: 'metrics', error })
    }
  }

  #spawnWatch(): void {
    const parts = this.#parts
    const closingTopics = new ClosingTopics(this.#context)
    const settingsReview = new SettingsReview(this.#context)
    const offsetMirror = new OffsetMirror(this.#context)
    const diskMeter = new DiskMeter(this.#context, parts.environment.log)
    const coordinatorHandover = new CoordinatorHandover(this.#context)
    const watched: Watched = {
      walOutstandingSinceMs: () => parts.storage.metrics().walOutstandingSinceMs,
      graceMs: () => parts.liveness.graceMs(),
      handOver: () => this.handOver(),
      tellTime: () => parts.background.attempt('gossip', () => parts.leadership.tellTime()),
      growOlder: () => parts.background.attempt('gossip', () => parts.age.grow()),
      tick: () => {
        parts.level.tick()
        parts.access.tick()
        parts.health.standing.tick()
        parts.age.tick()
        encryptLinks(parts)
        closingTopics.tick()
        settingsReview.tick()
        offsetMirror.tick()
        coordinatorHandover.tick()
        diskMeter.tick()
        parts.pressure.tick()
        if (parts.shared.keyCapacity.takeNews()) parts.leadership.tellTime()
        this.#sampleHistory()
        parts.background.attempt('clock', () => parts.leadership.clocks.tick())
        mayFail(parts.probe, 'watch')
      },
      event: (name, fields) => parts.journal.event(name, fields),
    }
    parts.system.spawn<'tick'>('watch', () => new NodeWatch(watched))
  }
}
