// Runs the failover test of the client libraries against Apache Kafka, and prints the outcome for each library.
// This shows whether a rebalance or a failed send is caused by the library itself.
import { rmSync } from 'node:fs'
import { temporaryFolder } from '@quorate/laboratory/self-test/processes/local-cluster'
import { startKafka } from '../../../src/kafka/apache-kafka.ts'
import { kafkaLibraries } from './client-program.ts'
import { runFailover } from './failover.ts'

const folder = temporaryFolder('kafka')
const settings = {
  // As in quorate, one broker coordinates all groups.
  'offsets.topic.num.partitions': 1,
  // By default, Kafka notices a dead broker after 9 s, which exhausts the retries of several libraries.
  'broker.session.timeout.ms': 2000,
  'broker.heartbeat.interval.ms': 300,
}
try {
  await using kafka = await startKafka(folder, { brokers: 3, settings })
  const outcomes = await runFailover(kafka.bootstrap, kafkaLibraries, (address) =>
    kafka.brokers.find((broker) => broker.address === address)!.kill(),
  )
  for (const [library, outcome] of outcomes) {
    if (outcome instanceof Error) console.log(library, outcome.message)
    else console.log(library, { ...outcome, acknowledged: outcome.acknowledged.length })
  }
} finally {
  rmSync(folder, { recursive: true })
}
