// The producer of one client process in a combined plan. Its records go through the library's own encoding
// of send options, so headers that a handler passes on are treated as in a real program. It tells
// combined-witness.ts what it has sent and how each send has ended.
import { type SendOptions, topic } from '@quorate/client'
import { EncodedRecord, type ProducerCore } from '@quorate/client/testing'
import type { QuorateError } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { CombinedSend } from '../../simulator/cluster/combined-witness.ts'
import { CombinedWitness } from '../../simulator/cluster/combined-witness.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

export class CombinedSender {
  readonly #cluster: SimulatedCluster
  readonly #client: SimulatedClient
  readonly #producer: ProducerCore
  /** How many sends are still waiting for their outcome. */
  pending = 0

  constructor(cluster: SimulatedCluster, client: SimulatedClient) {
    const { deliveryTimeoutMs } = cluster.plan.settings
    this.#cluster = cluster
    this.#client = client
    this.#producer = client.core.producer({
      ...{ lingerMs: 0, deliveryTimeoutMs, compression: 'none' },
      ...{ maxBatchBytes: 16 * 1024, maxBufferedBytes: 1024 * 1024 },
    })
  }

  /** Sends a record whose value is `kind` followed by a number that is unique in the run. */
  send(name: string, kind: string, options: SendOptions & { readonly delay?: number }): void {
    const { sent: all, ledger } = this.#cluster.witness(CombinedWitness)
    const value = `${kind}-${all.size}`
    const sent: CombinedSend = {
      hasTtl: options.ttl !== undefined,
      outcome: 'unknown',
      isStored: false,
    }
    all.set(value, sent)
    const settled = (error: QuorateError | undefined, partition: number, offset: number): void => {
      this.pending -= 1
      if (error === undefined) sent.outcome = 'acked'
      else if (error.outcome === 'not-applied') sent.outcome = 'not-applied'
      if (error?.code === 'QUORATE_DEGRADED') ledger.note('sends refused while degraded')
      const fields = { client: this.#client.name, topic: name, value, partition, offset }
      this.#cluster.trace(`send.${sent.outcome}`, { ...fields, error: error?.message })
    }
    const to = topic(name, { codec: 'text' })
    const record = new EncodedRecord(to, value, options, this.#client.host.wallMs())
    this.pending += 1
    this.#producer.send({ ...record, settled })
  }
}
