// Knows who has logged in, and whether the console runs in the playground of `quorate dev`. A sign-in with the issuer lasts
// only as long as its ID token, so this file renews it while the page is in use.
import type { HttpSession } from '@quorate/protocol/private'
import { StateStore } from '../store.ts'
import { ApiError, call, fetchJson, login } from './client.ts'
import { signIn, signInError } from './sign-in.ts'

export interface Session extends HttpSession {
  /** True if the user has no right to change anything. Otherwise the node judges each action. */
  readonly isReadOnly: boolean
  /** True if the user may see the state of the cluster as a whole. */
  readonly seesCluster: boolean
}

export const session: StateStore<Session | undefined> = new StateStore<Session | undefined>(
  undefined,
)

/** The pause after a renewal that has failed because the issuer or the node does not answer. */
const renewalRetryMs = 10_000
/** The time of `Date.now()` from which the sign-in must be renewed. Unlike other clocks, that one runs during sleep. */
let renewalDueMs = Number.POSITIVE_INFINITY
let renewalRetryFromMs = 0
let renewal: Promise<HttpSession | undefined> | undefined

login.ready = async () => {
  if (Date.now() < renewalDueMs) return
  // While the issuer is down, requests go on with the old login instead of waiting for each further attempt.
  const renewed = renewOnce()
  if (renewalRetryFromMs === 0) await renewed
}

function noted(found: HttpSession): HttpSession {
  renewalDueMs = Date.now() + (found.renewInMs ?? Number.POSITIVE_INFINITY)
  return found
}

/** Resolves with the new session, or with undefined if the sign-in was not renewed. */
async function renewOnce(): Promise<HttpSession | undefined> {
  if (Date.now() < renewalRetryFromMs) return undefined
  renewal ??= renew().finally(() => {
    renewal = undefined
  })
  return renewal
}

async function renew(): Promise<HttpSession | undefined> {
  const post = (): Promise<HttpSession> => fetchJson('POST', 'api/sign-in-renew', {})
  try {
    // The tabs take turns, because an issuer may accept a refresh token only once. Only secure pages have locks.
    const found = noted(await (navigator.locks?.request('quorate-renewal', post) ?? post()))
    renewalRetryFromMs = 0
    signInError.set(undefined)
    return found
  } catch (error) {
    signInError.set(error as Error)
    renewalRetryFromMs = Date.now() + renewalRetryMs
    // The issuer sends the browser straight back if it still knows the person. The node has logged the browser out, so
    // this cannot become a loop.
    if (error instanceof ApiError && error.status === 401) await signIn().catch(() => {})
    return undefined
  }
}

export async function loadSession(): Promise<Session> {
  const described = noted(await fetchJson<HttpSession>('GET', 'api/session'))
  const found = (described.renewInMs === 0 && (await renewOnce())) || described
  const seesCluster = !found.locked || (found.role !== undefined && found.role !== 'metrics')
  const loaded = { ...found, seesCluster, isReadOnly: await isReadOnly(found) }
  session.set(loaded)
  return loaded
}

async function isReadOnly({ locked, user, role }: HttpSession): Promise<boolean> {
  if (!locked || user === undefined || role === 'admin' || role === 'operator') return false
  const { users } = await call('listUsers', { name: user })
  const changing = ['produce', 'manage', 'manage-group']
  return !users[0]?.grants.some(
    ({ right, on }) => changing.includes(right) || (right === 'acl' && on.startsWith('ALL ')),
  )
}

export async function logIn(
  credentials: { user: string; password: string } | { token: string },
): Promise<void> {
  await fetchJson('POST', 'api/login', credentials)
  if ((await loadSession()).user === undefined) {
    throw new Error('The login was accepted, but the browser has not kept its cookie.')
  }
}

export async function logOut(): Promise<void> {
  // A renewal that ends after the logout would log the browser in again.
  await renewal
  await fetchJson('POST', 'api/logout', {})
  signInError.set(undefined)
  await loadSession()
}
