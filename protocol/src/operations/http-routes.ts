// Maps the table of operations to the routes of the HTTP API. The node's HTTP door, its OpenAPI document and the
// console's client are all derived from this table. It imports only types, so that the console can bundle it.
import type { RoleName } from '../bodies/access-bodies.ts'
import type { Verb } from './operations.ts'

/** The path below which the routes are served. */
export const httpApiPrefix = '/api/v1'

export interface HttpRoute {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /**
   * A parameter in braces is the operation's name of that kind if it has one, and otherwise a field of its request.
   * The other fields come from the query for GET and DELETE, and from the JSON body for the other methods.
   */
  readonly path: string
  readonly verb: Verb
  /** Set if the route repeats its operation, and sends each reply as a server-sent event. */
  readonly stream?: true
}

/** The routes by their `operationId`. */
export const httpRoutes = {
  listTopics: { method: 'GET', path: '/topics', verb: 'list' },
  createTopic: { method: 'PUT', path: '/topics/{topic}', verb: 'create' },
  describeTopic: { method: 'GET', path: '/topics/{topic}', verb: 'describe' },
  alterTopic: { method: 'PATCH', path: '/topics/{topic}', verb: 'alter' },
  deleteTopic: { method: 'DELETE', path: '/topics/{topic}', verb: 'delete' },
  listUsage: { method: 'GET', path: '/usage', verb: 'usage' },

  sendRecord: { method: 'POST', path: '/topics/{topic}/records', verb: 'send' },
  sendBatch: { method: 'POST', path: '/topics/{topic}/records/batch', verb: 'send' },
  createProducer: { method: 'POST', path: '/topics/{topic}/producers', verb: 'http-producer' },
  readRecords: { method: 'GET', path: '/topics/{topic}/records', verb: 'read' },
  tailRecords: { method: 'GET', path: '/topics/{topic}/tail', verb: 'read', stream: true },
  traceRecord: {
    method: 'GET',
    path: '/topics/{topic}/partitions/{partition}/records/{offset}/trace',
    verb: 'trace',
  },
  movePartition: {
    method: 'POST',
    path: '/topics/{topic}/partitions/{partition}/move',
    verb: 'move',
  },
  listDelayed: { method: 'GET', path: '/topics/{topic}/delayed', verb: 'delayed' },
  cancelDelayed: { method: 'POST', path: '/topics/{topic}/delayed/cancel', verb: 'cancel' },
  fireDelayed: { method: 'POST', path: '/topics/{topic}/delayed/fire', verb: 'fire' },
  listSchedules: { method: 'GET', path: '/schedules', verb: 'schedule-list' },
  pauseSchedule: {
    method: 'POST',
    path: '/topics/{topic}/schedules/pause',
    verb: 'schedule-pause',
  },
  resumeSchedule: {
    method: 'POST',
    path: '/topics/{topic}/schedules/resume',
    verb: 'schedule-resume',
  },

  receive: { method: 'POST', path: '/groups/{group}/topics/{topic}/receive', verb: 'receive' },
  acknowledge: { method: 'POST', path: '/leases/{lease}/ack', verb: 'ack' },
  acknowledgeBatch: { method: 'POST', path: '/leases/ack', verb: 'http-settle' },
  giveBack: { method: 'POST', path: '/leases/give-back', verb: 'http-settle' },
  fail: { method: 'POST', path: '/leases/{lease}/fail', verb: 'ack' },
  extend: { method: 'POST', path: '/leases/{lease}/extend', verb: 'ack' },
  leasedValue: { method: 'GET', path: '/leases/{lease}/value', verb: 'ack' },

  listGroups: { method: 'GET', path: '/groups', verb: 'group-list' },
  describeGroup: { method: 'GET', path: '/groups/{group}', verb: 'group-describe' },
  deleteGroup: { method: 'DELETE', path: '/groups/{group}', verb: 'group-delete' },
  configureGroup: { method: 'PUT', path: '/groups/{group}/topics/{topic}', verb: 'join' },
  listMembers: { method: 'GET', path: '/groups/{group}/members', verb: 'group-members' },
  listInFlight: { method: 'GET', path: '/groups/{group}/in-flight', verb: 'group-inflight' },
  pauseGroup: { method: 'POST', path: '/groups/{group}/pause', verb: 'group-pause' },
  resumeGroup: { method: 'POST', path: '/groups/{group}/resume', verb: 'group-resume' },
  resetGroup: { method: 'POST', path: '/groups/{group}/topics/{topic}/reset', verb: 'group-reset' },
  forwardRecords: {
    method: 'POST',
    path: '/groups/{group}/topics/{topic}/partitions/{partition}/forward',
    verb: 'group-forward',
  },
  parkRecords: {
    method: 'POST',
    path: '/groups/{group}/topics/{topic}/partitions/{partition}/park',
    verb: 'group-park',
  },
  listParked: {
    method: 'GET',
    path: '/groups/{group}/topics/{topic}/partitions/{partition}/parked',
    verb: 'park-list',
  },
  replayParked: {
    method: 'POST',
    path: '/groups/{group}/topics/{topic}/partitions/{partition}/parked/replay',
    verb: 'park-replay',
  },
  dropParked: {
    method: 'POST',
    path: '/groups/{group}/topics/{topic}/partitions/{partition}/parked/drop',
    verb: 'park-drop',
  },
  listDeadLetters: { method: 'GET', path: '/groups/{group}/dead-letters', verb: 'dlq-list' },
  replayDeadLetters: {
    method: 'POST',
    path: '/groups/{group}/dead-letters/replay',
    verb: 'dlq-replay',
  },
  dropDeadLetters: {
    method: 'POST',
    path: '/groups/{group}/dead-letters/drop',
    verb: 'dlq-delete',
  },

  listTransactions: { method: 'GET', path: '/transactions', verb: 'txn-list' },
  checkTransaction: { method: 'POST', path: '/transactions/{id}/check', verb: 'txn-check' },
  decideTransaction: { method: 'POST', path: '/transactions/{id}/decide', verb: 'txn-decide' },

  diagnose: { method: 'GET', path: '/diagnoses', verb: 'diagnose' },
  readRates: { method: 'GET', path: '/rates', verb: 'rates' },
  streamRates: { method: 'GET', path: '/rates/stream', verb: 'rates', stream: true },
  describeCluster: { method: 'GET', path: '/cluster', verb: 'status' },
  listPartitions: { method: 'GET', path: '/cluster/partitions', verb: 'partitions' },
  listConnections: { method: 'GET', path: '/cluster/connections', verb: 'http-connections' },
  readChanges: { method: 'GET', path: '/cluster/changes', verb: 'changes' },
  streamChanges: { method: 'GET', path: '/cluster/changes/stream', verb: 'changes', stream: true },
  canStopNode: { method: 'GET', path: '/cluster/nodes/{node}/can-stop', verb: 'can-stop' },
  canStopZone: { method: 'GET', path: '/cluster/zones/{zone}/can-stop', verb: 'can-stop-zone' },
  rebalance: { method: 'POST', path: '/cluster/rebalance', verb: 'rebalance' },
  degrade: { method: 'POST', path: '/cluster/degrade', verb: 'degrade' },

  listUsers: { method: 'GET', path: '/users', verb: 'user-list' },
  setUser: { method: 'PATCH', path: '/users/{name}', verb: 'user-set' },
  removeUser: { method: 'DELETE', path: '/users/{name}', verb: 'user-remove' },
  setDefaultQuota: { method: 'PATCH', path: '/default-quota', verb: 'default-quota' },
  listTopUsers: { method: 'GET', path: '/top-users', verb: 'user-top' },
  explainRight: { method: 'GET', path: '/users/{user}/explain', verb: 'explain' },
} as const satisfies Record<string, HttpRoute>

export type HttpRouteId = keyof typeof httpRoutes

/** The answer to `GET /api/session` and to `POST /api/login`. It needs no login. */
export interface HttpSession {
  /** True if the cluster is locked, so that every route of the API needs a login. */
  readonly locked: boolean
  /** The user who has logged in. It is absent if nobody has. */
  readonly user?: string
  readonly role?: RoleName
  /** The subject of the token or the certificate with which the user has logged in. */
  readonly subject?: string
  /** Set if the login comes from the client certificate, so that logging out has no effect. */
  readonly certificate?: true
  /** Set if the node offers to sign in with an OpenID Connect issuer. */
  readonly signIn?: true
  /** The time after which the browser should call `POST /api/sign-in-renew`. It is absent unless it has signed in with the issuer. */
  readonly renewInMs?: number
  /** The id of the answering node. Like `version`, it is absent if the caller still has to log in. */
  readonly node?: string
  readonly version?: string
  /** Set only at the console address of `quorate dev`, which also serves `/api/playground`. */
  readonly playground?: true
}

/** What `POST /api/playground/nodes/{node}/{action}` does to a node. Each is a subcommand of `quorate dev` too. */
export type PlaygroundAction = 'kill' | 'freeze' | 'isolate' | 'heal' | 'restart'

/** The counters of the demo load, as the history checker computes them. */
export interface DemoLoadState {
  readonly running: boolean
  readonly topic: string
  readonly group: string
  readonly sent: number
  readonly acknowledged: number
  /** The sends that ended with an error. Those whose outcome was unknown may have been stored anyway. */
  readonly unconfirmed: number
  readonly handled: number
  /** The records that failed their last attempt. A dead letter that is replayed moves from here to `handled`. */
  readonly deadLettered: number
  /** The acknowledged records that the log does not have. It is absent until the first check has finished. */
  readonly lost?: number
  /** The records that the log has more than once. It is absent until the first check has finished. */
  readonly duplicated?: number
  /** The number of acknowledged records that `lost` and `duplicated` cover. */
  readonly checked: number
  /** The deliveries of a record that had been handled before. They are expected after a failover. */
  readonly redelivered: number
  /** Describes any other violation that the checker has found, or why the load cannot run. */
  readonly problems: readonly string[]
}

/** The answer to `GET /api/playground`, to a node's action, and to `PUT /api/playground/load` with `{"running"}`. */
export interface PlaygroundState {
  readonly nodes: readonly {
    readonly node: string
    readonly state: 'running' | 'starting' | 'stopped' | 'frozen' | 'isolated'
  }[]
  readonly load: DemoLoadState
}
