// The transactions of one simulated process, by the core of the real library: its own, and those of a consumer
// whose handlers send with their acks. Tells the judge of held records how each call ends.
import type { Lease } from '@quorate/client/testing'
import type { SenderLife } from './sender-life.ts'
import { topicName } from './workload.ts'

const handlerMsMax = 20

export function sendTransaction(life: SenderLife): void {
  const { core, host, ledger, plan } = life
  const call = life.begin({ kind: 'transaction' })
  const untilMs = host.monotonicMs() + plan.timeoutMs
  core.transaction(
    { records: life.recordsOf(call), compression: 'none', untilMs },
    (error, readable) => {
      life.end(call, error?.code ?? 'committed')
      if (error === undefined) ledger.told(call, readable ? 'committed' : 'decided')
      else ledger.told(call, error.outcome === 'not-applied' ? 'refused' : 'unknown')
    },
  )
  life.mayDie(0)
}

export function consumeAndSend(life: SenderLife): void {
  const { cluster, core, host, ledger } = life
  const handle = (lease: Lease): void => {
    if (lease.state !== 'started') return
    const log = ledger.logOf({ topicId: cluster.topic!.id, partition: lease.partition })
    const input = log.records[lease.offset]!
    if (!ledger.account.terms.hasOutput(input)) {
      consumer.settle(lease, { kind: 'ack' })
      return
    }
    const call = life.begin({ kind: 'transaction', input })
    consumer.settle(lease, { kind: 'ack', records: life.recordsOf(call) }, (isCommitted) => {
      life.end(call, isCommitted ? 'committed' : 'not confirmed')
      ledger.told(call, isCommitted ? 'decided' : 'unknown')
    })
    life.mayDie(0)
  }
  const startAll = (): void => {
    for (let next = consumer.start(); next !== undefined; next = consumer.start()) {
      const work = next
      const returned = (): void => {
        for (const lease of work.leases) handle(lease)
        consumer.finish(work)
        startAll()
      }
      host.setTimer(returned, life.below('handler', handlerMsMax))
    }
  }
  const consumer = core.consumer(
    {
      ...{ group: 'relay', topic: topicName, from: 'earliest', orderBy: 'key' },
      ...{ concurrency: 8, batch: 1, timeoutMs: 60_000, isLoop: false, untilEnd: false },
      retry: { attempts: 'unlimited', backoffMs: [100, 100, 1_000, 3_000] },
    },
    {
      started: startAll,
      ready: startAll,
      aborted: () => {},
      timedOut: () => {},
      ended: (error) => cluster.alarms.push(`a consumer that sends has ended: ${error?.message}`),
    },
  )
}
