// Logs in to a test cluster as its owner, which needs no user and can therefore lock a cluster that has none.
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { ConnectOptions } from '@quorate/client'
import { ownerLogin } from '@quorate/node/access/owner'
import { secretLogin } from '@quorate/protocol/private'
import type { PlannedCluster } from 'quorate/laboratory'

/** Returns the options with which `connect` proves that it knows the secret in the cluster plan. */
export function ownerOptions({ planFile }: PlannedCluster): ConnectOptions {
  const { secret } = JSON.parse(readFileSync(planFile, 'utf8'))
  const nonce = (): string => randomBytes(16).toString('hex')
  return { [secretLogin]: ownerLogin([secret], nonce, false) } as ConnectOptions
}
