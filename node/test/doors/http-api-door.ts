// An HTTP door with the real logins and a scripted dispatcher, for the tests of the API.

import { once } from 'node:events'
import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import { BlockList } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { Host } from '@quorate/actors'
import { Simulation } from '@quorate/actors/testing'
import type { Verb } from '@quorate/protocol'
import { onTestFinished } from 'vitest'
import { Audit } from '../../src/access/audit.ts'
import type { TokenVerifier } from '../../src/access/external-identity.ts'
import { Guard } from '../../src/access/guard.ts'
import { Logins } from '../../src/access/logins.ts'
import { Quotas } from '../../src/access/quotas.ts'
import { CurrentAccess, openTable, type User } from '../../src/access/table.ts'
import { tokenVerifier } from '../../src/access/verifiers.ts'
import type { ApiCall, Dispatch } from '../../src/api/request.ts'
import { type HttpDoor, type HttpDoorOptions, openHttpDoor } from '../../src/doors/http/http.io.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
import { strictLog } from './strict-log.ts'

export const ada: User = {
  name: 'ada',
  role: 'monitor',
  grants: [{ right: 'consume', on: 'orders' }],
  credentials: [{ id: 7, verifier: tokenVerifier('ada-token') }],
}
export const lockedTable = (index: number, ...users: User[]) => ({
  index,
  locked: true,
  users: new Map(users.map((user) => [user.name, user])),
})

/** The door itself uses the global clock and timers, so its logins and quotas must use them too. */
export const globalHost: Host = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer: (fire, delayMs) => setTimeout(fire, delayMs).unref(),
  clearTimer: (handle) => clearTimeout(handle as NodeJS.Timeout),
  nextTurn: (run) => void setImmediate(run),
}

interface Settings extends Partial<HttpDoorOptions> {
  readonly locked?: boolean
  readonly isStrict?: boolean
  readonly isProxied?: boolean
  readonly issuer?: TokenVerifier
}
type Body = string | Uint8Array | object

export async function openApiDoor({
  locked,
  isStrict = false,
  isProxied,
  issuer,
  ...options
}: Settings = {}) {
  const log = strictLog()
  const host = new Simulation('http-api').host('n1')
  const access = new CurrentAccess(locked ? lockedTable(1, ada) : openTable, isStrict)
  const guard = new Guard(access, new Audit(log, host))
  const logins = new Logins({ guard, host: globalHost, nonce: () => 'key', tokenVerifier: issuer })
  const calls: ApiCall<Verb>[] = []
  /** A test replaces `serve` to choose the replies, and `secrets` to rotate the secret. The first one is proven. */
  const script = {
    serve: (call: ApiCall<Verb>): void => call.respond({ ok: true }),
    precheck: (): void => {},
    secrets: ['old'],
  }
  const dispatch = ((call: ApiCall<Verb>) => {
    calls.push(call)
    script.serve(call)
  }) as Dispatch
  const secrets = { proven: () => script.secrets[0]!, accepted: () => script.secrets }
  const names = { nodeId: 'n1', clusterId: 'c1', version: '1.2.3', host: 'n1.example' }
  const node = {
    ...names,
    guard,
    logins,
    quotas: new Quotas(guard.current, globalHost),
    shares: new TimeShares(host),
    secrets,
    dispatch,
    precheck: () => script.precheck(),
  }
  const proxies = new BlockList()
  if (isProxied) proxies.addAddress('127.0.0.1')
  const none = () => []
  const metrics = () => ({ contentType: 'text/plain', body: '' })
  const sources = { live: none, started: none, ready: none, metrics, nats: () => undefined }
  const door = await new Promise<HttpDoor>((resolve, reject) =>
    openHttpDoor(
      {
        address: '127.0.0.1:0',
        sources,
        log,
        proxies,
        hasIssuer: issuer !== undefined,
        access: () => node,
        node: () => node,
        ...options,
      },
      (error, opened) => (opened ? resolve(opened) : reject(error)),
    ),
  )
  onTestFinished(() => door.close())
  const port = Number(door.address.split(':')[1])

  /** `line` is a method and a path. A path without a leading slash is below /api/v1. */
  function start(line: string, body?: Body, given: OutgoingHttpHeaders = {}) {
    const [method = '', target = ''] = line.split(' ')
    const path = target.startsWith('/') ? target : `/api/v1/${target}`
    const headers = { ...(method !== 'GET' && { 'content-type': 'application/json' }), ...given }
    const isRaw = typeof body === 'string' || body instanceof Uint8Array
    return request({ host: '127.0.0.1', port, method, path, headers, agent: false })
      .on('error', () => {})
      .end(isRaw ? body : JSON.stringify(body))
  }

  async function begin(...sent: Parameters<typeof start>): Promise<IncomingMessage> {
    const [response] = await once(start(...sent), 'response')
    return response.on('error', () => {})
  }

  async function ask(...sent: Parameters<typeof start>) {
    const response = await begin(...sent)
    const { statusCode: status, headers } = response
    const bytes = await buffer(response)
    const isJson = headers['content-type'] === 'application/json' && bytes.byteLength > 0
    return { status, headers, bytes, json: isJson ? JSON.parse(bytes.toString()) : undefined }
  }

  return { port, node, calls, script, access, records: log.records, start, begin, ask }
}
