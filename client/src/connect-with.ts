// Builds a client from its dependencies. connect.ts supplies the real clock and network, and tests supply
// simulated ones.
import { type Host, noProbe, type Probe, type Random } from '@quorate/actors'
import { Client } from './client.ts'
import { abortable } from './common/abort.ts'
import { invalid } from './common/arguments.ts'
import { type ClientLimits, defaultLimits } from './common/limits.ts'
import { parseServers } from './common/servers.ts'
import type { CoreEnvironment } from './core/base/environment.ts'
import { ClientCore } from './core/client-core.ts'
import { type TracingParts, tracingOf } from './tracing/tracing.ts'
import type { LinkOpener } from './transport/link.ts'

export interface ClientParts extends TracingParts {
  readonly servers: string | readonly string[]
  readonly host: Host
  readonly random: Random
  readonly linkOpener: LinkOpener
  readonly limits?: Partial<ClientLimits>
  /** Lets tests observe which code paths the client reaches. Default: `noProbe`, which does nothing. */
  readonly probe?: Probe
  /** The name under which this process appears among the members of a group. */
  readonly processName?: string
  /**
   * Supplies call stacks and event loop times. Without it, the client's consumers do not report stacks to the
   * cluster.
   */
  readonly insight?: CoreEnvironment['insight']
  readonly signal?: AbortSignal
}

/** Builds a client core without starting it, for callers that use callbacks instead of promises. */
export function clientCore(parts: ClientParts): ClientCore {
  const { host, random, linkOpener: opener, probe = noProbe, warn, processName, insight } = parts
  const { addresses, isTls, login } = parseServers(parts.servers)
  if (isTls || login !== undefined) {
    throw invalid(
      'servers must be plain addresses here, because the link opener decides on TLS and the login',
    )
  }
  return new ClientCore(
    {
      host,
      random,
      opener,
      probe,
      warn,
      processName,
      insight,
      tracing: tracingOf(parts),
      limits: { ...defaultLimits, ...parts.limits },
    },
    addresses,
  )
}

export async function connectWith(parts: ClientParts): Promise<Client> {
  return new Client(await startedCore(parts))
}

/** Resolves with a core that has a link to a node. If it rejects, it has closed the core. */
export async function startedCore(parts: ClientParts): Promise<ClientCore> {
  const core = clientCore(parts)
  try {
    await abortable<void>(parts.signal, (resolve, reject) => {
      core.start((error) => (error === undefined ? resolve() : reject(error)))
    })
    return core
  } catch (error) {
    core.close()
    throw error
  }
}
