// The part `transactions` of the `kafka` benchmark, which counts the transactions that Kafka's Java producer commits.
// ProducerPerformance cannot measure this, because it ends its transactions by time and does not count them.
import { waitUntil } from '@quorate/cluster-tests'
import { cpuSeconds } from '../process-usage.ts'
import type { Figures } from './figures.ts'
import type { JavaRunner } from './java-runner.ts'
import type { BenchmarkTopic } from './system.ts'

const recordsPerTransaction = 10

/** Commits for `seconds` with 1 producer, and then with 16. `runner` runs TransactionRunner.java. */
export async function commitTransactions(
  runner: JavaRunner,
  topic: BenchmarkTopic,
  pids: readonly number[],
  seconds: number,
): Promise<Figures> {
  if (topic.kafka === undefined) throw new Error('The system does not serve Kafka clients.')
  const { bootstrap, name } = topic.kafka
  const measure = async (producers: number) => {
    await runner.run(['open', bootstrap, name, `${producers}`, `${recordsPerTransaction}`])
    const before = await topic.stored()
    const cpu = cpuSeconds(pids)
    const lines = await runner.run(['commit', `${seconds}`])
    const cpuMs = 1000 * cpu()
    const { committed, elapsedSeconds } = JSON.parse(lines.at(-1) ?? '')
    // Kafka's commit markers take offsets too, so the topic can have more offsets than records.
    const isStored = async () =>
      (await topic.stored()) - before >= committed * recordsPerTransaction
    await waitUntil(`the topic holds the records of ${committed} transactions`, isStored)
    return { rate: committed / elapsedSeconds, cpuMs: cpuMs / committed }
  }
  const lone = await measure(1)
  const parallel = await measure(16)
  return {
    loneTransactions: lone.rate,
    parallelTransactions: parallel.rate,
    cpuPerTransaction: parallel.cpuMs,
  }
}
