// `http-connections` lists the NATS and Kafka connections of all nodes, with their users. Pages are ordered by node,
// and then by the number of the connection.

import {
  type ConnectionSummary,
  connectionSummary,
  s,
  type ValueOf,
} from '@quorate/protocol/private'
import type { OpenConnection } from '../../api/open-connection.ts'
import type { PeerMethod } from '../../api/peers.ts'
import { type ApiRequest, invalidRequest } from '../../api/request.ts'
import { mapInSteps } from '../../scheduling/steps.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { cutText } from '../common/page.ts'
import { servedInSteps } from '../common/peer-calls.ts'
import { askNodes, liveTimeoutMs } from './ask-nodes.ts'

type Context = Needs<'cluster' | 'connections' | 'host' | 'peers' | 'reports'>

/** These two limits keep a page below 200 KiB, whatever the clients call themselves. */
const pageRows = 200
const textBytesMax = 200

const wantedSchema = s.inline({
  protocol: s.optional(s.text),
  /** The last connection of the previous page. */
  after: s.inline({ node: s.text, cid: s.count }),
})
type Wanted = ValueOf<typeof wantedSchema>

/** Returns one row more than a page has, which shows whether another page follows. */
const connectionsMethod: PeerMethod<Wanted, readonly ConnectionSummary[], Context> = {
  name: 'connections',
  request: wantedSchema,
  reply: s.list(connectionSummary),
  timeoutMs: liveTimeoutMs,
  serve: servedInSteps((context, { protocol, after }) => {
    const afterCid = after.node === context.cluster.self ? after.cid : 0
    const left = context
      .connections()
      .filter((each) => each.cid > afterCid && (protocol ?? each.protocol) === each.protocol)
      .sort((one, other) => one.cid - other.cid)
    return mapInSteps(left.slice(0, pageRows + 1), (each) => summaryOf(context, each))
  }, liveTimeoutMs),
}

function summaryOf({ cluster, host }: Context, connection: OpenConnection): ConnectionSummary {
  const { cid, protocol, from, user, name, software, version } = connection
  const nowMs = host.monotonicMs()
  return {
    ...{ node: cluster.self, cid, protocol, address: from },
    ...(user !== undefined && { user }),
    ...(name !== '' && { name: cutText(name, textBytesMax) }),
    ...(software !== '' && { software: cutText(software, textBytesMax) }),
    ...(version !== '' && { version: cutText(version, textBytesMax) }),
    tls: connection.tlsVersion !== undefined,
    ageMs: Math.round(nowMs - connection.acceptedMs),
    idleMs: Math.round(nowMs - connection.heardMs),
  }
}

function startAfter(token: string | undefined): Wanted['after'] {
  if (token === undefined) return { node: '', cid: 0 }
  const [, node, digits] = /^([^/]{1,255})\/(\d{1,15})$/.exec(token) ?? []
  if (node !== undefined) return { node, cid: Number(digits) }
  throw invalidRequest('after must be the value of next in the previous page')
}

function* handleConnections(
  context: Context,
  { body }: ApiRequest<'http-connections'>,
): ReplyTask<'http-connections'> {
  const after = startAfter(body.after)
  const nodes = context.cluster
    .nodeIds()
    .filter((node) => node >= after.node)
    .sort()
  const wanted = { ...(body.protocol && { protocol: body.protocol }), after }
  const { answers } = yield* askNodes(context, connectionsMethod, wanted, nodes)
  const rows = nodes.flatMap((node) => answers.get(node) ?? [])
  const last = rows.length > pageRows ? rows[pageRows - 1] : undefined
  return {
    connections: rows.slice(0, pageRows),
    missing: nodes.filter((node) => !answers.has(node)),
    ...(last && { next: `${last.node}/${last.cid}` }),
  }
}

export const connectionsModule = handlerModule({ 'http-connections': handleConnections }, [
  connectionsMethod,
])
