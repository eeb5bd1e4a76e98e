// Checks the `users` option, creates those users and locks the cluster. It sends the same requests as
// `quorate user add` and `quorate cluster lock`. Every user logs in with a token, which needs no slow hash.
import {
  byteLinkOpener,
  type ClientCore,
  clientCore,
  type LinkSecurity,
} from '@quorate/client/testing'
import { grantProblem } from '@quorate/node/access/rights'
import { tokenVerifier } from '@quorate/node/access/verifiers'
import { apiSubject, type QuorateError, type Verb } from '@quorate/protocol'
import {
  type Grant,
  type GrantRight,
  roles,
  type UserSetRequest,
  userNamePattern,
  userNameRule,
} from '@quorate/protocol/private'
import type { SimulatedCluster } from '../simulator/cluster/cluster.ts'
import { invalid, isNot } from './invalid.ts'
import { TestClusterError } from './test-cluster-error.ts'
import type { TestUser } from './test-cluster-options.ts'

/** The user of the clients and processes that name none. */
const admin: UserSetRequest = { name: 'admin@test-cluster', role: 'admin' }
/** The machine that creates the users. No process or client of a test can have this name. */
const machine = '$setup'
/** The time limit, in virtual milliseconds, for each step of locking a cluster without faults. */
const stepMs = 30_000

const rightOf: Readonly<Record<Exclude<keyof TestUser, 'role'>, GrantRight>> = {
  produce: 'produce',
  consume: 'consume',
  manage: 'manage',
  group: 'group',
  manageGroup: 'manage-group',
}

export class Users {
  /** The users that the test has asked for. It is undefined if the cluster stays open. */
  readonly #users: readonly UserSetRequest[] | undefined

  /** Throws QUORATE_INVALID_ARGUMENT if a user is not valid. */
  constructor(users: Readonly<Record<string, TestUser>> | undefined) {
    if (users !== undefined && !isRecord(users)) {
      throw isNot('users', users, "an object such as { shop: { produce: ['orders'] } }")
    }
    this.#users = users && Object.entries(users).map(([name, user]) => requestOf(name, user))
  }

  get isLocked(): boolean {
    return this.#users !== undefined
  }

  /** Returns the login of a client or process. Throws if `user` is not one of the test's users. */
  securityOf(user: string | undefined): LinkSecurity {
    const names = this.#users?.map(({ name }) => name)
    if (user !== undefined && !names?.includes(user)) {
      throw isNot(
        'user',
        user,
        `a name in the option users${names?.length ? `: ${names.join(', ')}` : ''}`,
      )
    }
    if (names === undefined) return {}
    const name = user ?? admin.name
    const fields = () => ({ auth_token: tokenOf(name) })
    return { tls: false, login: { name: `the token of ${name}`, fields } }
  }

  /** Creates the users and locks the cluster, unless it stays open. The cluster must have a leader. */
  lock(cluster: SimulatedCluster): void {
    if (this.#users === undefined) return
    const host = cluster.simulation.host(machine)
    const network = cluster.network.host(machine, host)
    const { random } = cluster.simulation
    const connect = (security: LinkSecurity): ClientCore => {
      const linkOpener = byteLinkOpener(network, host, random, { security: () => security })
      const core = clientCore({ servers: cluster.addresses, host, random, linkOpener })
      step(cluster, (done) => core.start(done))
      return core
    }
    const call = (core: ClientCore, verb: Verb, body: object): void => {
      const options = { deadlineMs: stepMs, repeatable: false }
      step(cluster, (done) => core.call(apiSubject(verb), body, options, done))
    }
    const anonymous = connect({})
    for (const user of [admin, ...this.#users]) {
      const credential = tokenVerifier(tokenOf(user.name))
      call(anonymous, 'user-set', { ...user, create: true, credential })
    }
    anonymous.close()
    const loggedIn = connect(this.securityOf(undefined))
    call(loggedIn, 'lock', { locked: true, force: true })
    loggedIn.close()
  }
}

/** Refuses the login options of a real client. If they were ignored, the client would be an admin, and pass every test. */
export function refuseLogin(call: string, options: unknown): void {
  if (!isRecord(options)) return
  const given = ['credentials', 'password', 'token', 'nkeySeed'].find(
    (name) => Reflect.get(options as object, name) !== undefined,
  )
  if (given === undefined) return
  throw invalid(
    `${call} has no option '${given}'; name one of the cluster's users instead, as in { user: 'shop' }`,
  )
}

/** Lets time pass until `run` has called `done`, and throws the error that it was given. */
function step(
  cluster: SimulatedCluster,
  run: (done: (error?: QuorateError) => void) => void,
): void {
  let isDone = false
  let failure: QuorateError | undefined
  run((error) => {
    isDone = true
    failure = error
  })
  if (!cluster.waitUntil(() => isDone, 2 * stepMs)) {
    throw new TestClusterError(
      'violated',
      ['the cluster was not locked', ...cluster.violations].join('\n'),
    )
  }
  if (failure !== undefined) throw failure
}

function requestOf(name: string, user: TestUser): UserSetRequest {
  if (!userNamePattern.test(name)) throw isNot('a name in users', name, userNameRule)
  if (!isRecord(user))
    throw isNot(`users.${name}`, user, "an object such as { produce: ['orders'] }")
  const { role, ...lists } = user
  if (role !== undefined && !roles.includes(role)) {
    throw isNot(`users.${name}.role`, role, `one of ${roles.join(', ')}`)
  }
  const grant = Object.entries(lists).flatMap(([field, list]): Grant[] => {
    const path = `users.${name}.${field}`
    if (!Object.hasOwn(rightOf, field)) {
      throw invalid(`${path} is not a right; a user takes role, ${Object.keys(rightOf).join(', ')}`)
    }
    if (list === undefined) return []
    if (!Array.isArray(list)) throw isNot(path, list, 'a list of names')
    return list.map((on: unknown) => {
      if (typeof on !== 'string') throw isNot(`an item of ${path}`, on, 'a string')
      const each = { right: rightOf[field as keyof typeof rightOf], on }
      const problem = grantProblem(each)
      if (problem !== undefined) throw invalid(problem.replace(`--${each.right}`, `${path}:`))
      return each
    })
  })
  return { name, grant, ...(role !== undefined && { role }) }
}

function isRecord(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** These tokens never leave the simulation, so they need not be secret. */
function tokenOf(name: string): string {
  return `token-of-${name}`
}
