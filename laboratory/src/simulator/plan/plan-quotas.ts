// The quotas and expiring logins of a fault plan, as plain data. plan.ts validates it, quota-plans.ts generates it, and
// quota-run.ts acts as the administrator and the issuer's operator.
import { quotaRateMin, type Shape, s } from '@quorate/protocol/private'

export const quotaFields = {
  /** The lifetime of the issuer's tokens. */
  tokenMs: s.between(1_000, 3_600_000),
  /** With 1, the second user logs in with a client certificate instead of tokens. */
  certificates: s.between(0, 1),
  /** How long each outage of the issuer lasts. The pauses between them are random. With 0, there are none. */
  outageMs: s.between(0, 60_000),
  /** The lowest rate, in bytes per second. All users begin with it, and the administrator sets multiples of it. */
  rate: s.between(quotaRateMin, 1024 ** 3),
  /** The administrator changes a limit at this interval. */
  changeEveryMs: s.between(100, 3_600_000),
  /** With 1, the administrator also limits connections. */
  connections: s.between(0, 1),
  /** With 1, the administrator also caps disk space. */
  diskCaps: s.between(0, 1),
  /** With 1, every failed send is a violation, even after a fault. Use it only if all faults are far shorter than the delivery timeout. Defaults to 0. */
  briefFaults: s.optional(s.between(0, 1)),
}

export interface PlanQuotas extends Shape<typeof quotaFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameQuotas: PlanQuotas = {
  tokenMs: 3_600_000,
  certificates: 0,
  outageMs: 0,
  rate: 1024 ** 3,
  changeEveryMs: 3_600_000,
  connections: 0,
  diskCaps: 0,
}

/** A delivery timeout that a cluster without faults always meets. A throttled producer's records wait longer, and must still not time out. */
export const shortDeliveryMs = 1_500

/** The users of the clients that send and consume. Several clients may share one. */
export const serviceUsers = ['service-1', 'service-2'] as const
/** The user of the client that reads everything back, and administers the cluster. */
export const readerUser = 'reader'

/** Returns the user of the client on this machine, or undefined if that client logs in with the cluster secret. */
export function userOfMachine(machine: string): string | undefined {
  if (machine === 'reader') return readerUser
  const number = /^(?:c|nats-.*-)(\d+)$/.exec(machine)?.[1]
  return number === undefined ? undefined : serviceUsers[(Number(number) - 1) % serviceUsers.length]
}

export function usesCertificate({ certificates }: PlanQuotas, user: string): boolean {
  return certificates === 1 && user === serviceUsers[1]
}
