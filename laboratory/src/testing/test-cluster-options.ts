// The option and result types of a test cluster's methods. test-cluster.ts validates and uses them.
import type { ConnectOptions, Duration } from '@quorate/client'
import type { TargetFileKind } from '../simulator/plan/fault-table.ts'
import type { TimeMode } from './driver.ts'

/** Options of `testCluster`. */
export interface TestClusterOptions {
  /** The number of nodes in the cluster. Default: 3. */
  readonly nodes?: 1 | 3 | 5
  /**
   * A non-negative safe integer that determines every random choice of the run. By default, a random
   * seed is chosen and printed to standard error, so that you can repeat the run.
   */
  readonly seed?: number
  /**
   * With `'virtual'`, the default, time passes as fast as possible, and only while the test waits for
   * the cluster. With `'real'`, the simulation follows the real clock. Processes may then use real
   * timers and sockets, but runs are no longer reproducible.
   */
  readonly time?: TimeMode
  /**
   * Creates these users and locks the cluster, so that you can test their grants. Pass a name as `user` to
   * `connect` or `process`. A client or process without `user` is an admin. By default the cluster is open.
   * For example: `{ shop: { produce: ['orders'] }, billing: { consume: ['orders'], group: ['billing'] } }`.
   */
  readonly users?: Readonly<Record<string, TestUser>>
}

/**
 * The role and grants of a user, named like the flags of `quorate user add`. A topic is given by its name, by a
 * pattern, or by a prefix that ends in `*`. A group is given by its name or by such a prefix.
 */
export interface TestUser {
  /** The user's role. By default it has none, and may do only what its grants allow. */
  readonly role?: 'metrics' | 'monitor' | 'operator' | 'admin'
  /** The topics that the user may send to. */
  readonly produce?: readonly string[]
  /** The topics that the user may read. */
  readonly consume?: readonly string[]
  /** The topics that the user may create, alter and delete. */
  readonly manage?: readonly string[]
  /** The groups that the user may join. */
  readonly group?: readonly string[]
  /** The groups that the user may pause, reset and delete, and whose dead letters it may replay. */
  readonly manageGroup?: readonly string[]
}

/** Options of a test cluster's `connect`. */
export interface TestClientOptions {
  /** The name of the client's machine. Default: `client1`, `client2` and so on. */
  readonly name?: string
  /** The user to log in as, from the option `users`. By default the client may do everything. */
  readonly user?: string
  /** The module `@opentelemetry/api`, which turns on tracing for this client. */
  readonly openTelemetry?: ConnectOptions['openTelemetry']
}

/** Options of `crash`. */
export interface CrashOptions {
  /**
   * Simulates a power failure, in which a node loses the data that it has not fsynced. By default only
   * its process is killed.
   */
  readonly power?: boolean
}

/** Options of `pause`. */
export interface PauseOptions {
  /**
   * Resumes the machine after this much virtual time. By default it stays paused until you call
   * `resume`.
   */
  readonly for?: Duration
}

/** Options of `corrupt`. */
export interface CorruptOptions {
  /**
   * The kind of file to corrupt, such as `'wal'` or `'segment'`. The error for an unknown kind lists
   * all kinds. Default: `'any'`.
   */
  readonly file?: TargetFileKind
}

/** Options of `fillDisk`. */
export interface FillDiskOptions {
  /** Frees the disk after this much virtual time. By default it stays full until you call `freeDisk`. */
  readonly for?: Duration
}

/** Options of `until`. */
export interface UntilOptions {
  /** How much virtual time may pass before `until` rejects. Default: `'30s'`. */
  readonly within?: Duration
}

/** Lets a test inspect a simulated process. `TestCluster.process` returns it. */
export interface ProcessHandle {
  /** The name of the process, which you pass to `crash`, `partition` and the other faults. */
  readonly name: string
  /** Whether the process's function is running. It is also true while the process is paused. */
  readonly running: boolean
  /**
   * Returns the durable entries of the process's store whose keys start with `prefix`, sorted by key.
   * It takes no virtual time. Default: all entries.
   */
  stored<Value = unknown>(prefix?: string): readonly (readonly [string, Value])[]
}
