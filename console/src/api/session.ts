// Knows who has logged in, and whether the console runs in the playground of `quorate dev`.
import type { HttpSession } from '@quorate/protocol/private'
import { StateStore } from '../store.ts'
import { call, fetchJson } from './client.ts'

export interface Session extends HttpSession {
  /** True if the user has no right to change anything. Otherwise the node judges each action. */
  readonly isReadOnly: boolean
  /** True if the user may see the state of the cluster as a whole. */
  readonly seesCluster: boolean
}

export const session: StateStore<Session | undefined> = new StateStore<Session | undefined>(
  undefined,
)

export async function loadSession(): Promise<Session> {
  const found = await fetchJson<HttpSession>('GET', 'api/session')
  const seesCluster = !found.locked || (found.role !== undefined && found.role !== 'metrics')
  const loaded = { ...found, seesCluster, isReadOnly: await isReadOnly(found) }
  session.set(loaded)
  return loaded
}

async function isReadOnly({ locked, user, role }: HttpSession): Promise<boolean> {
  if (!locked || user === undefined || role === 'admin' || role === 'operator') return false
  const { users } = await call('listUsers', { name: user })
  const changing = ['produce', 'manage', 'manage-group']
  return !users[0]?.grants.some(({ right }) => changing.includes(right))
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
  await fetchJson('POST', 'api/logout', {})
  await loadSession()
}
