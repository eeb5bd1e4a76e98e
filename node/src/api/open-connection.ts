// Describes an open client connection in terms that fit both NATS and Kafka clients. The page /connz and the console
// list these.

/** A client's connection at this moment. All times are on the node's monotonic clock. */
export interface OpenConnection {
  /** The connection's number, which is unique among the NATS and Kafka connections of this process. */
  readonly cid: number
  readonly protocol: 'nats' | 'kafka'
  /** The client's address, as `host:port`. */
  readonly from: string
  /** The user who has logged in, or undefined if nobody has. */
  readonly user: string | undefined
  /** The name of a NATS connection, or the `client.id` of a Kafka client. */
  readonly name: string
  /** The client's language or library. Like `name` and `version`, it is empty unless the client has sent it. */
  readonly software: string
  readonly version: string
  /** The version of TLS, such as `TLSv1.3`, or undefined for a plain connection. */
  readonly tlsVersion: string | undefined
  readonly acceptedMs: number
  /** The time at which the client last sent something. */
  readonly heardMs: number
  readonly backlogBytes: number
  readonly traffic: ConnectionTraffic
  readonly subscriptionCount: number
  /** Returns the subjects of the connection's subscriptions, as a monitoring user may see them. */
  subjects(): readonly string[]
}

/** What a connection has carried. The messages of a Kafka connection are its requests and responses. */
export interface ConnectionTraffic {
  messagesIn: number
  messagesOut: number
  bytesIn: number
  bytesOut: number
}
