// Declares the parts of a node, which assembly/assembled-parts.ts creates. Each duty picks the parts that it uses.

import type { ActorRef, ActorSystem } from '@quorate/actors'
import type { Guard } from '../access/guard.ts'
import type { Logins } from '../access/logins.ts'
import type { Quotas } from '../access/quotas.ts'
import type { NodeEnvironment, NodeOptions } from '../config/node-environment.ts'
import type { CoreRouter } from '../core-messaging/router.ts'
import type { KafkaDoor } from '../doors/kafka/listener.ts'
import type { NatsDoor } from '../doors/nats/listener.ts'
import type { NodeContext } from '../handlers/common/context.ts'
import type { TopicIds } from '../handlers/common/topic-ids.ts'
import type { RequestTimes } from '../handlers/request-times.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Network } from '../mesh/network.ts'
import type { MetadataMachine } from '../metadata/machine.ts'
import type { MetadataMessage } from '../metadata/metadata-message.ts'
import type { BackgroundWork } from '../observe/background-work.ts'
import type { Metrics } from '../observe/metrics.ts'
import type { NodeProbe } from '../observe/probes.ts'
import type { SharedServices } from '../partition/interface/shared-services.ts'
import type { PartitionDirectory } from '../partition/partition-directory.ts'
import type { NodeLiveness } from '../replication/node-liveness.ts'
import type { SnapshotPacer } from '../replication/snapshot-pacer.ts'
import type { TimeShares } from '../scheduling/time-shares.ts'
import type { OpenedStorage, Storage } from '../storage/storage.ts'
import type { LaterMessage } from './later.ts'
import type { NodeAccess } from './node-access.ts'
import type { NodeAge } from './node-age.ts'
import type { NodeChanges } from './node-changes.ts'
import type { NodeFabric } from './node-fabric.ts'
import type { GivenUpNodes } from './node-given-up.ts'
import type { NodeHealth } from './node-health.ts'
import type { NodeJournal } from './node-journal.ts'
import type { NodeLeadership } from './node-leadership.ts'
import type { NodeLevel } from './node-level.ts'
import type { NodeMembers } from './node-members.ts'
import type { NodeMemory } from './node-memory.ts'
import type { NodePressure } from './node-pressure.ts'
import type { NodeSecrets } from './node-secrets.ts'

/** Gives access to the parts of the node that exist only once it accepts connections. */
export interface OpenNode {
  door(): NatsDoor
  kafkaDoor(): KafkaDoor | undefined
  mesh(): Mesh
  context(): NodeContext
  metadataActor(): ActorRef<MetadataMessage>
  address(): string
  kafkaAddress(): string | undefined
  stopping(): boolean
  /** Returns true once a stopping node has sent its clients to other nodes. */
  deserted(): boolean
}

export interface NodeParts {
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
  readonly directory: PartitionDirectory
  readonly guard: Guard
  readonly logins: Logins
  readonly quotas: Quotas
  /** The time that clients get, at all doors together. */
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
  /** The node's place on a fabric, if it uses one. */
  readonly fabric: NodeFabric | undefined
  /** The network of the door and the mesh. */
  readonly network: Network
  /** This node's copy of the cluster metadata, with the entries that it has applied so far. */
  machine: MetadataMachine
  addressOf(node: string): string | undefined
  /** Returns the addresses of all other nodes, including those that are down. */
  otherAddresses(): string[]
}
