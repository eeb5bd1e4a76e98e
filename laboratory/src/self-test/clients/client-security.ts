// Says how each simulated client logs in. In a fault plan with quotas, the clients of the workload are users with tokens or
// certificates. All other clients use the cluster's own login, if it has one.

import type { SimulatedHost } from '@quorate/actors/testing'
import { type LinkSecurity, TokenRenewal } from '@quorate/client/testing'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { QuotaWitness } from '../../simulator/cluster/quota-witness.ts'
import { expiryOf } from '../../simulator/devices/simulated-issuer.ts'
import { simulatedClientCertificate } from '../../simulator/devices/simulated-tls.ts'
import { userOfMachine, usesCertificate } from '../../simulator/plan/plan-quotas.ts'

export interface UserLogin {
  /** The user's certificate. Without one, the user logs in with tokens. */
  readonly cert: string | undefined
  /** Returns a new token, or undefined if the issuer is down. */
  newToken(): string | undefined
  /** Returns true if a node may rightly have taken the token for expired by now. */
  mayHaveExpired(token: string): boolean
}

/** A request for a token takes a random time up to this. */
const fetchMsMax = 50

/** Returns the login of the clients on a machine, or undefined if they are not a user of a fault plan with quotas. */
export function userLoginOf(cluster: SimulatedCluster, machine: string): UserLogin | undefined {
  const { quotas, steps } = cluster.plan
  const user = userOfMachine(machine)
  if (quotas === undefined || user === undefined) return undefined
  const { issuer } = cluster.witness(QuotaWitness)
  const hasCertificate = usesCertificate(quotas, user)
  return {
    cert: hasCertificate ? simulatedClientCertificate({ dnsNames: [user] }) : undefined,
    newToken: () => (issuer.isDown ? undefined : issuer.issue({ sub: user }, quotas.tokenMs)),
    mayHaveExpired: (token) =>
      expiryOf(token) <= issuer.wallMs || steps.some(({ fault }) => fault.endsWith('-clock')),
  }
}

export function certificateSettings(cert: string): Pick<LinkSecurity, 'certificate'> {
  return { certificate: { name: 'the certificate', pem: () => ({ cert, key: '' }) } }
}

/** Returns the function that gives the security settings of each connection of one client process. */
export function securityOf(cluster: SimulatedCluster, host: SimulatedHost): () => LinkSecurity {
  const login = userLoginOf(cluster, host.name)
  if (login === undefined) return () => ({ secretLogin: cluster.login })
  const { cert } = login
  if (cert !== undefined) return () => ({ tls: true, ...certificateSettings(cert) })
  const tokens = new TokenRenewal({
    host,
    name: 'the token function',
    source: (done) => {
      const delayMs = cluster.simulation.random.integer(`${host.name}/token`, fetchMsMax + 1)
      host.setTimer(() => done(login.newToken() ?? new Error('the issuer is down')), delayMs)
    },
  })
  return () => ({ login: { name: 'the token', tokens } })
}
