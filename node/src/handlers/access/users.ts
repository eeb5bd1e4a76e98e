// Serves the operations that list and change users, and that lock the cluster. A change is committed to the metadata,
// and answered once every node has it on disk, so that no restart can bring a removed credential back.

import { QuorateError } from '@quorate/protocol'
import { decodePublicNkey, s, type UserDescription } from '@quorate/protocol/private'
import { grantProblem } from '../../access/rights.ts'
import { openTable, type User } from '../../access/table.ts'
import { type PeerMethod, together } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { AccessCommand } from '../../metadata/commands.ts'
import { counted } from '../../text/units.ts'
import { type AccessReport, handlerModule, type Needs } from '../common/context.ts'
import { afterCatchUp, commitChange, synchronized } from '../common/metadata.ts'
import { firstWithin, some } from '../common/page.ts'

type Context = Needs<'host' | 'cluster' | 'guard' | 'metadata' | 'metadataLog' | 'peers'>
type ChangeOf<Command> = Command extends unknown
  ? Omit<Command, 'requestId' | 'seenIndex' | 'seenLocked'>
  : never

/** A node that has not confirmed a change is asked again after a pause, which doubles from the first to the longest. */
const pauseMs = { first: 5, longest: 200 }
/** How long before the caller's deadline a change is answered, so that the caller learns which nodes are missing. */
const answerMarginMs = 200

const reportMethod: PeerMethod<object, AccessReport, Needs<'access'>> = {
  name: 'access-report',
  request: s.inline({}),
  reply: s.inline({
    savedIndex: s.integer,
    anonymousClients: s.integer,
    sinceRefusalMs: s.orNull(s.number),
  }),
  serve: ({ access }, _body, done) => done({ value: access.report() }),
}

export const usersModule = handlerModule(
  {
    'user-set': setUser,
    'user-remove': (context, request) =>
      change(context, request, { kind: 'remove-user', name: request.body.name }, (unconfirmed) =>
        request.respond({ unconfirmed }),
      ),
    'user-list': (context, request) =>
      afterCatchUp(context, request, () => listUsers(context, request)),
    lock: setLock,
  },
  [reportMethod],
)

function setUser(context: Context, request: ApiRequest<'user-set'>): void {
  const { name, create, role, grant = [], revoke = [], credential } = request.body
  const { finishRotation, cancelRotation } = request.body
  // Only new users are refused, because one that an older version has created must keep working.
  if (create === true && (name === '.' || name === '..')) {
    throw invalid(
      `a user cannot be named "${name}", because a URL cannot contain that name; choose another`,
    )
  }
  if (cancelRotation === true && (finishRotation === true || credential !== undefined)) {
    throw invalid('cancelRotation cannot be combined with finishRotation or a credential')
  }
  const count = Math.max(grant.length, revoke.length)
  if (count > limits.userGrantsMax) {
    throw invalid(`the request names ${count} grants, but the limit is ${limits.userGrantsMax}`)
  }
  const problem = grant.map(grantProblem).find((each) => each !== undefined)
  if (problem !== undefined) throw invalid(problem)
  if (credential?.kind === 'nkey' && decodePublicNkey(credential.publicKey) === undefined) {
    throw invalid('the public NKey has a wrong checksum; check it for typing errors')
  }
  const flags = {
    create: create === true,
    finishRotation: finishRotation === true,
    ...(cancelRotation === true && { cancelRotation }),
  }
  const command = { kind: 'set-user', name, role, grant, revoke, credential, ...flags } as const
  change(context, request, command, (unconfirmed) => {
    const user = context.guard.current.table?.users.get(name)
    const isApplied = user !== undefined && !unconfirmed.includes(context.cluster.self)
    request.respond({ unconfirmed, ...(isApplied && { user: describeUser(user) }) })
  })
}

function listUsers({ guard }: Context, request: ApiRequest<'user-list'>): void {
  const { table } = guard.current
  if (table === undefined) {
    throw new QuorateError('QUORATE_NO_LEADER', 'metadata; this node has no access table yet')
  }
  const { name, after = '' } = request.body
  if (name !== undefined && !table.users.has(name)) {
    throw new QuorateError('QUORATE_UNKNOWN_USER', name)
  }
  const names = name === undefined ? [...table.users.keys()].filter((each) => each > after) : [name]
  const users = firstWithin(names.sort().map((each) => describeUser(table.users.get(each)!)))
  const next = users.length < names.length ? { next: users.at(-1)!.name } : {}
  request.respond({ locked: table.locked, users, ...next })
}

function describeUser({ name, role, grants, credentials }: User): UserDescription {
  const verifiers = credentials.map(({ verifier }) => verifier)
  const salt = verifiers.find((verifier) => verifier.kind === 'password')?.salt
  return {
    name,
    ...(role !== undefined && { role }),
    grants,
    credentials: verifiers.map(({ kind }) => kind),
    ...(salt !== undefined && { salt }),
  }
}

function setLock(context: Context, request: ApiRequest<'lock'>): void {
  const { locked, force } = request.body
  const commit = (): void =>
    change(context, request, { kind: 'set-lock', locked }, (unconfirmed) =>
      request.respond({ unconfirmed }),
    )
  const commitUnless = request.guard((found: readonly string[]) => {
    if (found.length === 0) commit()
    else throw invalid(`locking could shut clients out: ${some(found)}; use --force to lock anyway`)
  })
  if (!locked || force === true) commit()
  else {
    // A cluster that is locked already needs no check, which makes the request safe to repeat.
    synchronized(context, request, () => {
      if (context.metadata().state.access.locked) commit()
      else findObstacles(context, commitUnless)
    })
  }
}

/** Asks every node for signs of clients that a lock would refuse, and describes each. */
function findObstacles({ cluster, peers }: Context, done: (found: string[]) => void): void {
  together<string, string[]>(
    cluster.nodeIds(),
    (node, answered) =>
      peers.call(node, reportMethod, {}, (outcome) =>
        answered(
          'value' in outcome ? obstaclesOf(node, outcome.value) : [`${node} did not answer`],
        ),
      ),
    (found) => done(found.flat()),
  )
}

function obstaclesOf(node: string, { anonymousClients, sinceRefusalMs }: AccessReport): string[] {
  const found: string[] = []
  if (anonymousClients > 0) {
    found.push(`${node} has ${counted(anonymousClients, 'client')} without a login`)
  }
  if (sinceRefusalMs !== null && sinceRefusalMs < limits.lockQuietMs) {
    const ago = counted(Math.floor(sinceRefusalMs / 1000), 'second')
    found.push(`${node} audited a failed login or a missing right ${ago} ago`)
  }
  return found
}

/**
 * Commits a change, waits for the nodes to confirm it, and calls `done` with those that have not.
 *
 * The caller is authorized again with the latest table. A node that was down or cut off may still admit a removed admin, or
 * be open in a locked cluster. Such a caller could otherwise create an admin for itself once the node has reconnected.
 */
function change(
  context: Context,
  request: AnyRequest,
  command: ChangeOf<AccessCommand>,
  done: (unconfirmed: string[]) => void,
): void {
  const { guard } = context
  const { caller, verb } = request
  synchronized(context, request, () => {
    const isEnforced = guard.enforcesRights(caller) || (verb === 'lock' && !caller.isTrustedPeer)
    if (isEnforced && !guard.has(caller, { right: 'admin' })) {
      throw guard.refuse(caller, verb, 'the role admin', { remedy: '--role admin', isEnforced })
    }
    commitAndConfirm(context, request, command, done)
  })
}

function commitAndConfirm(
  context: Context,
  request: AnyRequest,
  command: ChangeOf<AccessCommand>,
  done: (unconfirmed: string[]) => void,
): void {
  const { index: seenIndex, locked: seenLocked } = context.guard.current.table ?? openTable
  commitChange(context, request, { ...command, seenIndex, seenLocked }, ({ accessIndex }) => {
    if (accessIndex === undefined) throw new Error(`the reply to ${command.kind} has no index`)
    const leftMs = (request.deadlineMs ?? Infinity) - context.host.monotonicMs() - answerMarginMs
    const waitMs = Math.max(0, Math.min(limits.accessConfirmMs, leftMs))
    awaitSaved(context, accessIndex, waitMs, request.guard(done))
  })
}

function awaitSaved(
  { cluster, host, peers }: Context,
  index: number,
  waitMs: number,
  done: (unconfirmed: string[]) => void,
): void {
  const [asked, confirmed] = [new Set<string>(), new Set<string>()]
  // The list of nodes is read again each time, because this node may learn of an added one only with the change.
  const unconfirmed = (): string[] => cluster.nodeIds().filter((node) => !confirmed.has(node))
  let isAnswered = false
  const answer = (): void => {
    if (isAnswered) return
    isAnswered = true
    done(unconfirmed())
  }
  const goOn = (): void => {
    if (unconfirmed().length === 0) answer()
    for (const node of unconfirmed()) if (!asked.has(node)) ask(node, pauseMs.first)
  }
  const ask = (node: string, delayMs: number): void => {
    if (isAnswered) return
    asked.add(node)
    peers.call(node, reportMethod, {}, (outcome) => {
      if ('value' in outcome && outcome.value.savedIndex >= index) confirmed.add(node)
      else host.after(delayMs, () => ask(node, Math.min(2 * delayMs, pauseMs.longest)))
      goOn()
    })
  }
  host.after(waitMs, answer)
  goOn()
}

function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}
