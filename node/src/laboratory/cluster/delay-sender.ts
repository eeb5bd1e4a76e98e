// The sends of one simulated process that have a delay or an idempotency key, by the core of the real library.
// A third of the delayed ones are cancelled, half of those in the moment in which they are due. Tells the judge of
// held records what each is answered.
import type { ProducerCore } from '@quorate/client/testing'
import type { IdempotencyHashes } from '@quorate/protocol'
import type { Call } from '../checkers/held-account.ts'
import type { SenderLife } from './sender-life.ts'
import { topicName } from './workload.ts'

/** A key is in use for so many turns of the clients. */
const keyTurns = 6
const raceMs = 10

export class DelaySender {
  readonly #life: SenderLife
  readonly #producer: ProducerCore

  constructor(life: SenderLife) {
    const { deliveryTimeoutMs } = life.cluster.plan.settings
    this.#life = life
    this.#producer = life.core.producer({
      ...{ lingerMs: 0, deliveryTimeoutMs, compression: 'none' },
      ...{ maxBatchBytes: 16 * 1024 + life.plan.valueBytes, maxBufferedBytes: 4 * 1024 * 1024 },
    })
  }

  sendDelayed(): void {
    const life = this.#life
    this.#send(life.below('delayed-to', life.cluster.plan.workload.partitions), true)
  }

  sendKeyed(): void {
    const life = this.#life
    const { simulation, plan } = life.cluster
    const number =
      Math.floor(simulation.nowMs / life.plan.keyEveryMs) + life.below('keyed', keyTurns)
    const payload = hashOf(life.below('payload', 5) === 0 ? 1 : 0)
    this.#send(number % plan.workload.partitions, number % 3 === 0, {
      key: hashOf(number),
      payload,
    })
  }

  #send(partition: number, isDelayed: boolean, idempotency?: IdempotencyHashes): void {
    const life = this.#life
    const afterMs = life.below('delay', life.plan.delayMs + 1)
    const earliestMs = life.trueWallMs + afterMs
    const delay = life.below('dated', 3) === 0 ? { atMs: earliestMs } : { afterMs }
    const call = life.begin(
      { kind: 'send', ...(isDelayed && { earliestMs }), ...(idempotency && { idempotency }) },
      [{ topic: topicName, partition, key: 'sent' }],
    )
    this.#producer.send({
      ...life.recordsOf(call)[0]!,
      terms: { delay: isDelayed ? delay : undefined, idempotency },
      settled: (error, _partition, _offset, receipt) => {
        life.end(call, error?.code ?? 'stored')
        life.ledger.receipted(call, error, receipt)
        if (receipt === undefined || call.delayed === undefined) return
        const way = life.below('cancel', 6)
        const leftMs = earliestMs - life.trueWallMs + life.below('race', raceMs)
        if (way < 2)
          life.host.setTimer(() => this.#cancel(call, receipt.topicId), way * Math.max(0, leftMs))
      },
    })
  }

  #cancel(call: Call, topicId: number): void {
    const life = this.#life
    const { topic, partition } = call.records[0]!
    const name = { topic, topicId, partition, number: call.delayed!.number }
    life.open.add(call)
    this.#producer.cancellations.add(name, life.plan.timeoutMs, (result) => {
      life.end(call, typeof result === 'boolean' ? `cancelled: ${result}` : result.code)
      if (typeof result === 'boolean') life.ledger.cancelled(call, result)
    })
  }
}

function hashOf(number: number): string {
  return number.toString(16).padStart(32, '0')
}
