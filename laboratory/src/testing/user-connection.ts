// Connects user code to the simulation. The public client runs its production code from `send` down
// to the bytes; only the clock, randomness and transport differ. The host and the network notify
// driver.ts before any event that may run user code, so that the user code finishes before virtual time
// advances.
import type { Host, Random, TimerHandle } from '@quorate/actors'
import type { SimulatedHost } from '@quorate/actors/testing'
import type { Client, ConnectOptions } from '@quorate/client'
import {
  type ByteNetwork,
  byteLinkOpener,
  connectWith,
  type LinkSecurity,
} from '@quorate/client/testing'
import type { Network } from '@quorate/node/mesh/network'
import { unwatched } from './real-io.io.ts'
import { type ClientWatch, trackedClient } from './tracked-client.ts'

export interface ClientWorld extends ClientWatch {
  readonly servers: readonly string[]
  readonly host: Host
  readonly random: Random
  readonly links: ByteNetwork
  readonly security: LinkSecurity
  readonly openTelemetry: ConnectOptions['openTelemetry']
  /** Receives the client's warnings in place of `process.emitWarning`. */
  note(text: string): void
}

/**
 * Connects the client of the machine `name`. Rejects with QUORATE_CONNECTION_FAILED if no node answers.
 */
export async function simulatedClient(name: string, world: ClientWorld): Promise<Client> {
  const { servers, host, random, links, security, openTelemetry } = world
  const linkOpener = byteLinkOpener(links, host, random, { security: () => security })
  const warn = (code: string, text: string): void => world.note(`${name} warns: ${code}: ${text}`)
  // Exporters use real timers and sockets, which do not affect the simulation.
  const tracing = { openTelemetry, aroundTracer: unwatched }
  const client = await connectWith({
    servers,
    host,
    random,
    linkOpener,
    warn,
    processName: name,
    ...tracing,
  })
  return trackedClient(client, name, world)
}

export function userHost(host: SimulatedHost, touch: () => void): Host {
  const touching = (run: () => void) => (): void => {
    touch()
    run()
  }
  return {
    monotonicMs: () => host.monotonicMs(),
    wallMs: () => host.wallMs(),
    setTimer: (fire, delayMs) => host.setTimer(touching(fire), delayMs),
    clearTimer: (handle: TimerHandle) => host.clearTimer(handle),
    nextTurn: (run) => host.nextTurn(touching(run)),
  }
}

export function userNetwork(network: Pick<Network, 'connect'>, touch: () => void): ByteNetwork {
  return {
    connect: (address, handlers, open) =>
      network.connect(
        address,
        {
          data: (chunk) => {
            touch()
            handlers.data(chunk)
          },
          closed: (error) => {
            touch()
            handlers.closed(error)
          },
        },
        (link) => {
          touch()
          open(link)
        },
      ),
  }
}
