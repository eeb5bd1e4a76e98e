// Defines what the `peers` benchmark needs from a system, so that one workload can drive all of them.

export const partitions = 6
export const recordValue: Buffer = Buffer.alloc(1024, 'x')

/** What the report and the chart say about a system. */
export interface Description {
  /** The name that `--systems` takes. */
  readonly name: string
  readonly label: string
  /** What has happened to a record when its send is acknowledged. */
  readonly sendAck: string
  /** What a consumer's acknowledgement of a record means. */
  readonly consumerAck: string
  /** Whether the chart shows the system. */
  readonly charted: boolean
  /** True for a single server. Its write gap is the time that an immediate restart takes. */
  readonly single?: boolean
}

export interface System extends Description {
  /** Throws an error that names the command to run if a program or a library is missing. */
  checkInstalled?(): void
  /** Starts the servers, with all their files below `folder`. */
  start(folder: string): Promise<BrokerServers>
}

export interface BrokerServers {
  /** The versions of the server and of the client library. */
  readonly versions: string
  pids(): number[]
  /** Connects a client and creates an empty topic. It resolves when all replicas are ready. */
  open(name: string): Promise<BenchmarkTopic>
  stop(): Promise<void>
}

export interface BenchmarkTopic {
  /** How Kafka clients reach the topic, if the system serves them. */
  readonly kafka?: { readonly bootstrap: string; readonly name: string }
  /** Sends one record, and resolves with its acknowledgement. */
  send(): Promise<unknown>
  /** Replaces `send` at fixed rates, for a client that needs other settings for low latency. */
  sendPromptly?(): Promise<unknown>
  /** Asks the servers how many records the topic holds. */
  stored(): Promise<number>
  /**
   * Consumes the topic in a new group, and calls `handled` for each record. It resolves when the servers confirm
   * that all `records` are acknowledged.
   */
  drain?(records: number, handled: () => void): Promise<void>
  /** Finds the leader of one partition. */
  leader?(): Promise<KillableLeader>
  /** Deletes the topic and closes the client. */
  close(): Promise<void>
}

export interface KillableLeader {
  /** Sends one record to the partition that this server leads. */
  send(): Promise<unknown>
  /** Ends the server with SIGKILL. */
  kill(): Promise<void>
  /** Starts the server again with its data. */
  restart(): Promise<void>
}

/** Returns a handler that calls `handled`, and a promise that resolves after `records` calls. */
export function countdown(
  records: number,
  handled: () => void,
): { readonly handle: () => void; readonly done: Promise<void> } {
  const { promise, resolve } = Promise.withResolvers<void>()
  let left = records
  const handle = (): void => {
    handled()
    left -= 1
    if (left === 0) resolve()
  }
  return { handle, done: promise }
}
