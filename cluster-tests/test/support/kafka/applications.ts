// Says where `.ci/install applications` puts Spring and the Kafka metrics receiver of OpenTelemetry.
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'

const cache = resolve(import.meta.dirname, '../../../../.cache')

export const springLibraries = join(cache, 'kafka-spring/libs/*')
export const metricsReceiver = join(cache, 'kafka-opentelemetry/receiver')

export function isApplicationInstalled(name: 'spring' | 'opentelemetry'): boolean {
  return existsSync(join(cache, `kafka-${name}`, 'installed'))
}
