// Encodes the header with which a node names the client for which it asks a leader. The leader needs it to record who
// has changed a schedule. Older versions ignore the header.
import type { AuditActor } from '../../api/caller.ts'
import type { Header } from './plain-codec.ts'
import type { WireRequest } from './wire.ts'

const name = 'q-on-behalf-of'

export function onBehalfHeader({ door, peer, login }: AuditActor): Header {
  const names = login && { user: login.user, ...(login.subject && { subject: login.subject }) }
  return [name, new URLSearchParams({ door, peer, ...names }).toString()]
}

/** Returns the client that a peer has named. The header means nothing in a request from a client. */
export function onBehalfOf({ caller, headers }: WireRequest): AuditActor | undefined {
  const value = caller.isTrustedPeer ? headers?.get(name) : undefined
  if (value === undefined) return undefined
  const { door, peer = '', user, subject } = Object.fromEntries(new URLSearchParams(value))
  return {
    door: door as AuditActor['door'],
    peer,
    login: user === undefined ? undefined : { user, ...(subject && { subject }) },
  }
}
