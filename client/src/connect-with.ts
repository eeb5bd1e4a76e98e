// Joins a client from its parts. The real ones come from connect.ts, simulated ones from a test.
import { type Host, noProbe, type Probe, type Random } from '@quorate/actors'
import { abortable } from './abort.ts'
import { Client } from './client.ts'
import { ClientCore } from './core/client-core.ts'
import type { Environment } from './core/environment.ts'
import type { ClientLimits } from './limits.ts'
import { defaultLimits } from './limits.ts'
import type { LinkOpener } from './link.ts'
import { serverAddresses } from './server-address.ts'

export interface ClientParts {
  readonly servers: string | readonly string[]
  readonly host: Host
  readonly random: Random
  readonly linkOpener: LinkOpener
  readonly limits?: Partial<ClientLimits>
  /** Default `noProbe`. */
  readonly probe?: Probe
  /** Default: nobody is told. */
  readonly warn?: Environment['warn']
  /** Shown with the members of a group. */
  readonly processName?: string
  /** Default: members report no stacks. */
  readonly insight?: Environment['insight']
  readonly signal?: AbortSignal
}

/** A core that is not started: for callers that live without promises. */
export function clientCore(parts: ClientParts): ClientCore {
  const { host, random, linkOpener: opener, probe = noProbe, warn, processName, insight } = parts
  const addresses = serverAddresses(parts.servers)
  return new ClientCore(
    {
      host,
      random,
      opener,
      probe,
      warn,
      processName,
      insight,
      limits: { ...defaultLimits, ...parts.limits },
    },
    addresses,
  )
}

export async function connectWith(parts: ClientParts): Promise<Client> {
  const core = clientCore(parts)
  try {
    await abortable<void>(parts.signal, (resolve, reject) => {
      core.start((error) => (error === undefined ? resolve() : reject(error)))
      return () => {}
    })
    return new Client(core)
  } catch (error) {
    core.close()
    throw error
  }
}
