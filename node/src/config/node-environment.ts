// Defines what a node needs from its environment. main.ts provides the real disk, network, clock and randomness, and
// the simulator provides its own. `NodeOptions` holds the settings of one node.

import type { Clock, Host, Probe, Random } from '@quorate/actors'
import type { ErrorCode } from '@quorate/protocol'
import type { TokenVerifier } from '../access/external-identity.ts'
import type { IssuerKeysStatus } from '../access/issuer/issuer-keys.ts'
import type { PasswordDependencies } from '../access/passwords.ts'
import type { KafkaDoorOptions } from '../doors/kafka/listener.ts'
import type { WireHandler } from '../doors/nats/wire.ts'
import type { FabricOptions } from '../fabric/fabric-options.ts'
import type { NodeContext } from '../handlers/common/context.ts'
import type { MemoryShares } from '../limits/memory-shares.ts'
import type { MeshLimits } from '../mesh/limits.ts'
import type { Certificate, Network } from '../mesh/network.ts'
import type { MeshTap } from '../mesh/tap.ts'
import type { EventLog } from '../observe/log.ts'
import type { MemoryMeter } from '../observe/memory-meter.ts'
import type { Inflater } from '../partition/decoding/batch-decoder.ts'
import type { EvictionLimits } from '../partition/eviction/evictions.ts'
import type { RaftTiming } from '../replication/raft-owner.ts'
import type { Disk } from '../storage/disk/disk.ts'
import type { LogEntry, ShardId } from '../storage/log/log-entry.ts'
import type { StorageOptions } from '../storage/storage.ts'

export interface NodeEnvironment {
  readonly disk: Disk
  readonly network: Network
  /** The external NATS system that carries the node's connections, if it uses one. */
  readonly fabric?: FabricOptions
  readonly host: Host
  /**
   * The clock that nodes use to compare their wall-clock times. Simulations set it when their wall clocks run faster
   * than their timers. The default is the host's clock.
   */
  readonly calendar?: Clock
  readonly random: Random
  /**
   * Computes PBKDF2 for a password and a salt in hexadecimal digits, off the event loop. Without it, the
   * node computes the hash synchronously, which suits a simulation.
   */
  readonly hashPassword?: PasswordDependencies['hashPassword']
  /** Checks the tokens of the issuer that `--oidc-issuer` names. Without it, the node accepts no such token. */
  readonly tokenVerifier?: TokenVerifier | undefined
  /** Says how the fetching of that issuer's keys goes, for the metrics. */
  readonly issuerKeys?: IssuerKeysStatus | undefined
  /** Decompresses large batches without blocking. Without it, the node decodes every batch at once. */
  readonly inflater?: Inflater
  /** Sets the V8 flags that suit a node with `count` replicas. The node calls it before it starts new replicas. */
  readonly tuneForReplicas?: (count: number) => void
  /** Called when the data directory has been marked with a higher feature level. */
  readonly levelRaised?: (featureLevel: number) => void
  readonly log: EventLog
  /** The log for audit events, which are written at every log level but `silent`. The default is `log`. */
  readonly auditLog?: EventLog
  /** Returns the certificate for new TLS connections, or undefined if the node has none. */
  certificate?(): Certificate | undefined
  /** Lets a simulation record which code paths are reached. The default is `noProbe`. */
  readonly probe?: Probe
  /** Returns 32 unpredictable hex digits, which nodes use to authenticate each other. */
  nonce(): string
  /**
   * Ends the process immediately after a fatal error. That is safe, because a node can recover from a crash at any
   * point. `code` distinguishes a disk failure from a bug.
   */
  failed(reason: string, code?: ErrorCode): void
  /** Returns the resident memory of this process. Without it, memory never degrades the cluster. */
  memoryBytes?(): number
  /** Measures the memory that the node needs. Without it, the node refuses nothing for lack of memory. */
  readonly memoryMeter?: MemoryMeter
  /** Identifies this run of the process. It is a positive random number, chosen at each start. */
  readonly session: number
  /** Lets a simulation intercept everything that arrives through the mesh. */
  readonly tap?: MeshTap
  /** Lets a simulation observe requests and commits. */
  readonly witness?: Witness
}

/** Observes the requests that a node receives and the entries that its partitions commit, without changing them. */
export interface Witness {
  /**
   * Lets the observer wrap the node's request handler, and returns the handler to use instead. It is called once,
   * before any call to `applied`.
   */
  serving(context: NodeContext, handler: WireHandler): WireHandler
  /** Called for each applied entry, including those that are replayed after a start. */
  applied(shard: ShardId, entry: LogEntry): void
}

export interface NodeOptions {
  /** True if other machines can reach the node, and it lacks `--insecure`. It then requires TLS, and acts as locked. */
  readonly isStrict?: boolean
  /** The path of the data directory, which must already be formatted. */
  readonly folder: string
  /**
   * Returns the address on which the NATS door and the mesh listen, and the address to advertise, given this node's
   * address in the cluster plan. Port 0 picks a free port. By default, the bound address is advertised.
   */
  bind(planAddress: string): { readonly listen: string; readonly advertise: string | undefined }
  /** The address of the HTTP door, which `cluster status` shows. main.ts opens the door itself. */
  readonly httpAddress?: string
  /** The addresses of the Kafka door. Without them, the node serves no Kafka clients. */
  readonly kafka?: KafkaDoorOptions | undefined
  /** Peer addresses that override the known ones (`--peer ID=host:port`). */
  readonly peers: ReadonlyMap<string, string>
  /** The node's zone. The default is its zone in the cluster plan, if it has one. */
  readonly zone?: string
  readonly autoCreateTopics: boolean
  readonly version: string
  /** The highest feature level that this node accepts (limits/level.ts). The default is the latest one. */
  readonly levelMax?: number
  readonly timing: RaftTiming
  readonly storage?: Omit<StorageOptions, 'random'>
  readonly mesh?: Partial<MeshLimits>
  /** The node's memory and how it is divided. A share that is omitted has its size in a node of 1 GiB. */
  readonly memory?: Partial<MemoryShares>
  /** Makes the leaders on this node evict idle producers and transactional ids sooner. */
  readonly evictions?: Partial<EvictionLimits>
  readonly degrade?: Partial<DegradeLimits>
}

/** The limits at which a node is under resource pressure. 0 disables a limit. */
export interface DegradeLimits {
  readonly freeDiskBytes: number
  readonly memoryBytes: number
  readonly lagMs: number
}
