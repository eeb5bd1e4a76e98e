// Counts the requests of the Kafka door, and registers its metrics.

import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { Metrics, Sample } from '../../observe/metrics.ts'

const errorNames = new Map<number, string>(
  Object.entries(kafkaErrors).map(([name, code]) => [code, name]),
)

export function kafkaErrorName(code: number): string {
  return errorNames.get(code) ?? String(code)
}

export class KafkaRequestCounts {
  readonly #byApi = new Map<string, Map<number, number>>()

  /** Counts one request. `api` becomes a metric label, so it must come from a fixed list. */
  add(api: string, errorCode: number): void {
    const byError = this.#byApi.get(api) ?? new Map<number, number>()
    this.#byApi.set(api, byError.set(errorCode, (byError.get(errorCode) ?? 0) + 1))
  }

  samples(): Sample[] {
    return [...this.#byApi].flatMap(([api, byError]) =>
      [...byError].map(([code, value]) => ({
        value,
        labels: { api, error: kafkaErrorName(code) },
      })),
    )
  }
}

/** Registers the Kafka metrics. `door` is undefined if the node has no Kafka port. */
export function registerKafkaMetrics(
  metrics: Metrics,
  door: { readonly connections: number; readonly requestCounts: KafkaRequestCounts } | undefined,
): void {
  metrics.gauge(
    'quorate_kafka_connections',
    'Open Kafka connections.',
    () => door?.connections ?? 0,
  )
  metrics.counterRead(
    'quorate_kafka_requests_total',
    'Kafka requests, by API and by the first error in the response (`NONE` for a success).',
    () => door?.requestCounts.samples() ?? [],
  )
}
