// Runs seven Kafka clients with their default settings while the node that coordinates their groups is killed.
// support/kafka/failover-on-kafka-main.ts does the same with Apache Kafka.
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { brokersOf } from '../../support/kafka/admin.ts'
import { type KafkaLibrary, kafkaLibraries } from '../../support/kafka/client-program.ts'
import { type FailoverOutcome, runFailover } from '../../support/kafka/failover.ts'
import { readTopic } from '../../support/kafka/kcat.ts'
import { needs } from '../../support/needs.ts'

/** These libraries give up on a send after three retries, which an election on a busy machine can outlast. */
const withFewRetries: readonly KafkaLibrary[] = ['platformatic', 'sarama']

const allExcept = (exceptions: readonly KafkaLibrary[]) =>
  kafkaLibraries.filter((library) => !exceptions.includes(library))

describe('when the group coordinator is killed', needs('kafka-clients'), () => {
  let cluster: PlannedCluster
  let outcomes: Map<KafkaLibrary, FailoverOutcome | Error>

  beforeAll(async () => {
    cluster = await PlannedCluster.start({ kafka: true })
    outcomes = await runFailover(brokersOf(cluster), kafkaLibraries, (address) =>
      cluster.nodes.find(({ kafka }) => kafka === address)!.kill(),
    )
  }, 480_000)
  afterAll(() => cluster?.stop())

  function outcomeOf(library: KafkaLibrary): FailoverOutcome {
    const outcome = outcomes.get(library)!
    if (outcome instanceof Error) throw outcome
    return outcome
  }

  // Guarantee 81.
  test.each(kafkaLibraries)('%s loses no acknowledged record', async (library) => {
    const { acknowledged } = outcomeOf(library)
    const stored = await readTopic(brokersOf(cluster), library)
    expect(acknowledged).not.toEqual([])
    expect(acknowledged.filter((value) => !stored.includes(value))).toEqual([])
  })

  test.each(allExcept(withFewRetries))('no send of %s fails', (library) => {
    const { failed, log } = outcomeOf(library)
    expect(failed, log).toEqual([])
  })

  // Guarantee 82. kafkajs restarts its consumer as a new member, as it does with Apache Kafka.
  test.each(allExcept(['kafkajs']))('the group of %s does not rebalance', (library) => {
    const { rebalances, keptMemberId, log } = outcomeOf(library)
    expect({ rebalances, keptMemberId }, log).toEqual({ rebalances: 0, keptMemberId: true })
  })
})
