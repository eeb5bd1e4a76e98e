// The connection of the commands about users and the lock. Every node that serves them has the owner login, so they
// never go on without it. An impostor could otherwise omit that login, collect a verifier and claim success.

import type { Client } from '@quorate/client'
import { withClient as withAnyClient } from '../common/connection.ts'
import type { Target, TargetOptions } from '../common/target.ts'

export type { ClientOptions } from '../common/connection.ts'

export function withClient<Result>(
  options: TargetOptions,
  use: (client: Client, target: Target) => Promise<Result>,
): Promise<Result> {
  return withAnyClient({ ...options, mustLogIn: true }, use)
}
