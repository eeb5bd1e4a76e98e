// The connection of one command to the cluster. It chooses among the given addresses, connects, and
// closes the connection even if the command fails. The client library is loaded only when a command
// needs it, so that help is printed quickly.

import { setTimeout as sleep } from 'node:timers/promises'
import type { CallSettings, Client, Duration } from '@quorate/client'
import { needsProgress, shellWord } from '@quorate/protocol/private'
import { defaultServer } from './command.ts'
import { fabricWords } from './fabric-flags.ts'
import type { OutputFormat } from './output.ts'
import { explained, missingQuorum, sayWhenStuck, statusSource } from './quorum.ts'
import {
  fabricAdvice,
  type Target,
  type TargetOptions,
  targetOf,
  withLoginAdvice,
} from './target.ts'

export interface ClientOptions extends TargetOptions {
  readonly output: OutputFormat
}

export interface CheckOptions extends ClientOptions {
  /** Makes the command exit with 1 if it finds a problem. */
  readonly check?: boolean
}

/** Calls `use` with the command's target. On a fabric, the connection to NATS stays open until `use` has ended. */
export async function withTarget<Result>(
  options: TargetOptions,
  use: (target: Target) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  const target = await targetOf(options)
  if (options.overFabric === undefined) return use(target)
  const { withFabric, targetOn } = await import('./fabric.ts')
  return withFabric(options.overFabric, async (fabric) =>
    use(await targetOn(fabric, target, options.addresses, signal)),
  )
}

export function withClient<Result>(
  options: TargetOptions,
  use: (client: Client, target: Target) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  return withTarget(options, (target) => withClientOf(target, use, signal), signal)
}

async function withClientOf<Result>(
  target: Target,
  use: (client: Client, target: Target) => Promise<Result>,
  signal: AbortSignal | undefined,
): Promise<Result> {
  const { connect } = await import('@quorate/client')
  // A command that passes a signal runs until it is interrupted, so keep every address for later failovers.
  const servers = signal === undefined ? await chooseServers(target) : target.servers
  const settings = { ...target.login, ...target.via, ...(signal && { signal }) }
  const client = await connect(servers, settings).catch((error: unknown) =>
    Promise.reject(target.wrongCluster?.(error) ?? withLoginAdvice(error, target)),
  )
  const status = statusSource(client, target)
  const speakNoMore = sayWhenStuck(status)
  try {
    return await use(client, target)
  } catch (error) {
    speakNoMore()
    if (signal?.aborted === true) throw error
    throw await explained(status, withLoginAdvice(error, target), target.via && fabricAdvice)
  } finally {
    speakNoMore()
    // `close` waits for unfinished sends. It needs no timeout here, because a second Ctrl-C ends the process.
    await client.close()
  }
}

/**
 * Returns the flags with which a suggested command reaches the same cluster as the same user, each after a space.
 * What comes from the environment is left out.
 */
export function targetFlags(options: TargetOptions): string {
  const { server, isServerDefault, credentials, plan, data } = options
  // Commands that change the plan take `--plan` beside another login, but other commands accept only one.
  const login = Object.entries({ credentials, data, plan })
    .filter(([, path]) => path !== undefined)
    .slice(0, 1)
  // A login may bring addresses of its own, which even the default address overrides if it is given.
  const hasLogin = login.length > 0 || options.defaultCredentials !== undefined
  const isFlag = isServerDefault === false && !process.env['QUORATE_SERVER']
  const overrides = isFlag && (hasLogin || Boolean(process.env['QUORATE_FABRIC']))
  const flags = server !== defaultServer() || overrides ? [['server', server], ...login] : login
  const words = [
    ...fabricWords(options),
    ...flags.flatMap(([name, value]) => [`--${name}`, value!]),
  ]
  return words.map((word) => ` ${shellWord(word)}`).join('')
}

/**
 * Returns a signal that aborts on the first SIGINT, SIGTERM or SIGHUP (the terminal was closed). If
 * the same signal arrives again, it ends the process in the usual way.
 */
export function interruption(): AbortSignal {
  const controller = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(name, () => controller.abort(new Error(`interrupted by ${name}`)))
  }
  return controller.signal
}

/**
 * Returns the call settings for a long search. The call may run for `timeout` while it makes progress, but
 * each request keeps the default timeout, so the call still fails quickly if the cluster is down.
 */
export function searchSettings(timeout: Duration = '2m'): CallSettings {
  const settings = { timeout, [needsProgress]: true }
  return settings
}

const checkMs = 6_000
/** After the first node confirms that it has a quorum, how long to wait for the other nodes to confirm too. */
const graceMs = 200

/**
 * Chooses which of the given addresses to connect to. The client uses the first node that accepts its connection,
 * but a node that is cut off from its peers would report a healthy cluster as broken. So if any node confirms that
 * it has a quorum, reachable nodes that do not confirm one are left out. Unreachable addresses are kept, because
 * their nodes may return while the command runs. A user who may not ask for the status keeps all addresses.
 */
async function chooseServers(target: Target): Promise<string> {
  const { servers } = target
  const addresses = servers.split(',').filter((address) => address.trim() !== '')
  // An address with credentials is not split at commas, because an error could then show a part of the password.
  if (addresses.length < 2 || servers.includes('@')) return servers
  const enough = new AbortController()
  const signal = AbortSignal.any([enough.signal, AbortSignal.timeout(checkMs)])
  const answers = await Promise.all(
    addresses.map(async (address) => {
      const answer = await probe(address, target, signal)
      if (answer === 'quorum') void sleep(graceMs, null, { ref: false }).then(() => enough.abort())
      if (answer === 'forbidden') enough.abort()
      return answer
    }),
  )
  if (!answers.includes('quorum')) return servers
  return addresses.filter((_, index) => answers[index] !== 'unconfirmed').join(',')
}

async function probe(
  address: string,
  target: Target,
  signal: AbortSignal,
): Promise<'quorum' | 'unconfirmed' | 'unreachable' | 'forbidden'> {
  const { connect } = await import('@quorate/client')
  let client: Client | undefined
  try {
    client = await connect(address, { ...target.login, ...target.via, signal })
    const status = await statusSource(client, target)({ signal })
    if (status === undefined) return 'forbidden'
    return missingQuorum(status) ? 'unconfirmed' : 'quorum'
  } catch {
    // Ignore the error. If the problem persists, the command reports it when it opens its own connection.
    return client === undefined ? 'unreachable' : 'unconfirmed'
  } finally {
    await client?.close()
  }
}
