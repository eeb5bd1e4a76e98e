// Serves the operations that list and change users, and that lock the cluster. A change is committed to the metadata,
// and answered once every node has it on disk, so that no restart can bring a removed credential back.

import { QuorateError } from '@quorate/protocol'
import { decodePublicNkey, invalid, s, type UserDescription } from '@quorate/protocol/private'
import { grantProblem } from '../../access/rights.ts'
import { openTable, plainGrants, rotationOf, type User } from '../../access/table.ts'
import { scramMechanisms } from '../../access/verifiers.ts'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { AccessCommand } from '../../metadata/commands.ts'
import { invariant } from '../../observe/invariants.ts'
import { deadlineIn, Signal, sleep, spawn, type Task, within } from '../../scheduling/task.ts'
import { normalizeCertificateId } from '../../text/certificate-names.ts'
import { counted } from '../../text/units.ts'
import { type AccessReport, handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { catchUp, commitChange, synchronize } from '../common/metadata.ts'
import { firstWithin, some } from '../common/page.ts'
import { callEach, callPeer } from '../common/peer-calls.ts'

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
      changeAccess(context, request, { kind: 'remove-user', name: request.body.name }),
    'default-quota': setDefaultQuota,
    'user-list': listUsers,
    lock: setLock,
  },
  [reportMethod],
)

function* setUser(context: Context, request: ApiRequest<'user-set'>): ReplyTask<'user-set'> {
  const { name, create, role, grant = [], revoke = [], credential: given } = request.body
  const { finishRotation, cancelRotation, quota } = request.body
  const credential =
    given?.kind === 'certificate' ? { ...given, id: normalizeCertificateId(given.id) } : given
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
    ...(quota && { quota }),
  }
  const command = { kind: 'set-user', name, role, grant, revoke, credential, ...flags } as const
  const { unconfirmed } = yield* changeAccess(context, request, command)
  const user = context.guard.current.table?.users.get(name)
  const isApplied = user !== undefined && !unconfirmed.includes(context.cluster.self)
  return { unconfirmed, ...(isApplied && { user: describeUser(user) }) }
}

function* setDefaultQuota(
  context: Context,
  request: ApiRequest<'default-quota'>,
): ReplyTask<'default-quota'> {
  const { quota } = request.body
  const { unconfirmed } = yield* changeAccess(context, request, {
    kind: 'set-default-quota',
    quota,
  })
  const defaultQuota = context.guard.current.table?.defaultQuota
  return { unconfirmed, ...(defaultQuota && { defaultQuota }) }
}

function* listUsers(context: Context, request: ApiRequest<'user-list'>): ReplyTask<'user-list'> {
  yield* catchUp(context)
  const { table } = context.guard.current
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
  const { locked, defaultQuota } = table
  return { locked, ...(defaultQuota && { defaultQuota }), users, ...next }
}

function describeUser({ name, role, grants, credentials, quota }: User): UserDescription {
  const verifiers = credentials.map(({ verifier }) => verifier)
  const salt = verifiers.find((verifier) => verifier.kind === 'password')?.salt
  const scram = verifiers.flatMap((each) =>
    each.kind === 'scram' ? scramMechanisms[each.hash] : [],
  )
  const certificates = verifiers.flatMap((each) => (each.kind === 'certificate' ? each.id : []))
  const claims = verifiers.flatMap((each) =>
    each.kind === 'oidc' ? `${each.claim}=${each.value}` : [],
  )
  return {
    name,
    ...(role !== undefined && { role }),
    grants: plainGrants(grants),
    credentials: rotationOf(credentials).map(([first]) => {
      const { kind } = first!.verifier
      return kind === 'scram' ? 'password' : kind
    }),
    ...(scram.length > 0 && { scram: [...new Set(scram)].sort() }),
    ...(certificates.length > 0 && { certificates }),
    ...(claims.length > 0 && { claims }),
    ...(quota && { quota }),
    ...(salt !== undefined && { salt }),
  }
}

function* setLock(context: Context, request: ApiRequest<'lock'>): ReplyTask<'lock'> {
  const { locked, force } = request.body
  if (locked && force !== true) yield* checkLockable(context)
  return yield* changeAccess(context, request, { kind: 'set-lock', locked })
}

/** Asks every node for signs of clients that a lock would refuse, and throws if there are any. */
function* checkLockable(context: Context): Task {
  yield* synchronize(context)
  // A cluster that is locked already needs no check, which makes the request safe to repeat.
  if (context.metadata().state.access.locked) return
  const nodes = context.cluster.nodeIds()
  const found = (yield* callEach(context, nodes, reportMethod, {})).flatMap((outcome, at) =>
    'value' in outcome ? obstaclesOf(nodes[at]!, outcome.value) : `${nodes[at]} did not answer`,
  )
  if (found.length > 0)
    throw invalid(`locking could shut clients out: ${some(found)}; use --force to lock anyway`)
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
 * Commits a change, waits for the nodes to confirm it, and returns those that have not.
 *
 * The caller is authorized again with the latest table. A node that was down or cut off may still admit a removed admin, or
 * be open in a locked cluster. Such a caller could otherwise create an admin for itself once the node has reconnected.
 */
export function* changeAccess(
  context: Context,
  { caller, verb }: AnyRequest,
  command: ChangeOf<AccessCommand>,
): Task<{ unconfirmed: string[] }> {
  const { guard } = context
  yield* synchronize(context)
  const isEnforced = guard.enforcesRights(caller) || (verb === 'lock' && !caller.isTrustedPeer)
  if (isEnforced && !guard.has(caller, { right: 'admin' })) {
    throw guard.refuse(caller, verb, 'the role admin', { remedy: '--role admin', isEnforced })
  }
  const { index: seenIndex, locked: seenLocked } = guard.current.table ?? openTable
  const { accessIndex } = yield* commitChange(context, { ...command, seenIndex, seenLocked })
  invariant(accessIndex !== undefined, 'a change of the access table reports its index')
  return { unconfirmed: yield* awaitSaved(context, accessIndex) }
}

/** Waits until all nodes have the access table of this index on disk, and returns those that have not in time. */
function* awaitSaved(context: Context, index: number): Task<string[]> {
  const [asked, confirmed] = [new Set<string>(), new Set<string>()]
  // The list of nodes is read again each time, because this node may learn of an added one only with the change.
  const unconfirmed = (): string[] =>
    context.cluster.nodeIds().filter((node) => !confirmed.has(node))
  const over = new Signal()
  function* pollNewNodes(): Task {
    if (unconfirmed().length === 0) over.fire()
    for (const node of unconfirmed()) if (!asked.has(node)) yield* spawn(poll(node))
  }
  function* poll(node: string): Task {
    asked.add(node)
    for (let delayMs = pauseMs.first; !over.hasFired; delayMs *= 2) {
      const outcome = yield* callPeer(context, node, reportMethod, {})
      if ('value' in outcome && outcome.value.savedIndex >= index) confirmed.add(node)
      yield* pollNewNodes()
      if (confirmed.has(node)) return
      yield* sleep(Math.min(delayMs, pauseMs.longest))
    }
  }
  const deadline = yield* deadlineIn(limits.accessConfirmMs + answerMarginMs)
  yield* pollNewNodes()
  yield* within(Math.max(0, deadline.leftMs() - answerMarginMs), over.wait())
  over.fire()
  return unconfirmed()
}
