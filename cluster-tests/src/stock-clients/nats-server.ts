// Locates the stock NATS server that `.ci/install nats` builds, and starts it for tests and benchmarks.
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import {
  NatsCluster,
  type NatsClusterOptions,
} from '@quorate/laboratory/self-test/processes/nats-cluster'

export const natsServerCommand = resolve(import.meta.dirname, '../../../.cache/bin/nats-server')

export function isNatsServerInstalled(): boolean {
  return existsSync(natsServerCommand)
}

/**
 * Starts a cluster of three NATS servers, or a single server.
 *
 * @example
 * await using nats = await startNats({ servers: 1, configuration: 'max_payload: 64KB' })
 * await using cluster = await PlannedCluster.start({ fabric: nats })
 */
export function startNats(options: Omit<NatsClusterOptions, 'program'> = {}): Promise<NatsCluster> {
  return NatsCluster.start({ ...options, program: natsServerCommand })
}
