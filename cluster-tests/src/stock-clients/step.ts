// What a program of a stock NATS client can be told, and what it answers. The programs, one for each
// client, take and print these as JSON, one object a line; the Go and Python ones stand under
// cluster-tests/stock-clients.

/** One command. All fields are required, because the Go and Python programs have no defaults. */
export interface ClientCommand {
  readonly id: number
  readonly do: StepName
  /** Name of the connection; one program can have many. */
  readonly as: string
  readonly servers: readonly string[]
  readonly pedantic: boolean
  /** The file with the authority's certificate. If it is given, the client insists on TLS. */
  readonly caFile: string
  /** The credentials. Empty ones are not sent. */
  readonly user: string
  readonly password: string
  readonly token: string
  /** The file with an NKey seed. */
  readonly seedFile: string
  /** Name of the subscription. */
  readonly subscription: string
  readonly subject: string
  readonly queue: string
  /** Messages after which a subscription ends; 0: no end. */
  readonly max: number
  /** Every request that a subscription gets is answered with what it carried. */
  readonly respond: boolean
  /** Messages carry numbers: `count` of them from this one on. */
  readonly from: number
  readonly count: number
  /** Size of each; the number is filled up with spaces. */
  readonly bytes: number
  /** Requests open at a time. */
  readonly parallel: number
  readonly timeoutMs: number
}

export type StepName =
  | 'connect'
  | 'subscribe'
  | 'unsubscribe'
  | 'drain-subscription'
  | 'received'
  | 'publish'
  | 'request'
  | 'flush'
  | 'drain'
  | 'close'
  | 'state'

/** What the client library told its program, in the order it did. */
export interface ClientEvent {
  readonly event: 'disconnected' | 'reconnected' | 'lame-duck' | 'error' | 'closed'
  /** Name of the connection. */
  readonly as: string
  readonly server?: string
  readonly text?: string
}

export interface Requested {
  readonly answered: number
  /** How many failed, by reason: `no-responders`, `timeout` or the client's own text. */
  readonly failed: Readonly<Record<string, number>>
  /** Body of the last reply. */
  readonly last: string
}

export interface ConnectionState {
  readonly connected: boolean
  readonly closed: boolean
  /** `host:port`. */
  readonly server: string
  readonly version: string
}
