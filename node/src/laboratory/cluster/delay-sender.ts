// The sends of one simulated process that have a delay or an idempotency key, by the core of the real library.
// A third of the delayed ones are cancelled, half of those in the moment in which they are due. Tells the judge of
// held records what each is answered.
import type { ProducerCore } from '@quorate/client/testing'
import type { IdempotencyHashes } from '@quorate/protocol'
import type { Call } from '../checkers/held-account.ts'
import type { HeldProcess } from './held-process.ts'
import { topicName } from './workload.ts'

/** A key is in use for so many turns of the clients. */
const keyTurns = 6
const raceMs = 10

export class DelaySender {
  readonly #process: HeldProcess
  readonly #producer: ProducerCore

  constructor(process: HeldProcess) {
    const { deliveryTimeoutMs } = process.cluster.plan.settings
    this.#process = process
    this.#producer = process.core.producer({
      ...{ lingerMs: 0, deliveryTimeoutMs, compression: 'none' },
      ...{ maxBatchBytes: 16 * 1024 + process.plan.valueBytes, maxBufferedBytes: 4 * 1024 * 1024 },
    })
  }

  sendDelayed(): void {
    const process = this.#process
    this.#send(process.below('delayed-to', process.cluster.plan.workload.partitions), true)
  }

  sendKeyed(): void {
    const process = this.#process
    const { simulation, plan } = process.cluster
    const number =
      Math.floor(simulation.nowMs / process.plan.keyEveryMs) + process.below('keyed', keyTurns)
    const payload = hashOf(process.below('payload', 5) === 0 ? 1 : 0)
    this.#send(number % plan.workload.partitions, number % 3 === 0, {
      key: hashOf(number),
      payload,
    })
  }

  #send(partition: number, isDelayed: boolean, idempotency?: IdempotencyHashes): void {
    const process = this.#process
    const afterMs = process.below('delay', process.plan.delayMs + 1)
    const earliestMs = process.trueWallMs + afterMs
    const delay = process.below('dated', 3) === 0 ? { atMs: earliestMs } : { afterMs }
    const call = process.begin(
      { kind: 'send', ...(isDelayed && { earliestMs }), ...(idempotency && { idempotency }) },
      [{ topic: topicName, partition, key: 'sent' }],
    )
    this.#producer.send({
      ...process.recordsOf(call)[0]!,
      terms: { delay: isDelayed ? delay : undefined, idempotency },
      settled: (error, _partition, _offset, receipt) => {
        process.end(call, error?.code ?? 'stored')
        process.ledger.receipted(call, error, receipt)
        if (receipt === undefined || call.delayed === undefined) return
        const way = process.below('cancel', 6)
        const leftMs = earliestMs - process.trueWallMs + process.below('race', raceMs)
        if (way < 2)
          process.host.setTimer(
            () => this.#cancel(call, receipt.topicId),
            way * Math.max(0, leftMs),
          )
      },
    })
  }

  #cancel(call: Call, topicId: number): void {
    const process = this.#process
    const { topic, partition } = call.records[0]!
    const name = { topic, topicId, partition, number: call.delayed!.number }
    process.open.add(call)
    this.#producer.cancellations.add(name, process.plan.timeoutMs, (result) => {
      process.end(call, typeof result === 'boolean' ? `cancelled: ${result}` : result.code)
      if (typeof result === 'boolean') process.ledger.cancelled(call, result)
    })
  }
}

function hashOf(number: number): string {
  return number.toString(16).padStart(32, '0')
}
