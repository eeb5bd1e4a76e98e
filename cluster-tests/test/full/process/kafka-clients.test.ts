// Runs seven Kafka clients with their default settings, first in transactions, and then while the node that coordinates
// their groups is killed. support/kafka/failover-on-kafka-main.ts does the latter with Apache Kafka.
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { brokersOf, KafkaInspector } from '../../support/kafka/admin.ts'
import {
  ClientProgram,
  type KafkaLibrary,
  kafkaLibraries,
} from '../../support/kafka/client-program.ts'
import { type FailoverOutcome, runFailover } from '../../support/kafka/failover.ts'
import { numbered, readTopic, writeTopic } from '../../support/kafka/kcat.ts'
import { has, needs } from '../../support/needs.ts'

/** These libraries give up on a send after three retries, which an election on a busy machine can outlast. */
const withFewRetries: readonly KafkaLibrary[] = ['platformatic', 'sarama']

const allExcept = (exceptions: readonly KafkaLibrary[]) =>
  kafkaLibraries.filter((library) => !exceptions.includes(library))

let cluster: PlannedCluster

beforeAll(async () => {
  if (has('kafka-clients')) cluster = await PlannedCluster.start({ kafka: true })
}, 120_000)
afterAll(() => cluster?.stop())

describe('in transactions', { ...needs('kafka-clients'), timeout: 120_000 }, () => {
  const topic = 'transactions'
  const kcatValues = numbered('value', 10).map((value) => `${value}-kcat`)

  beforeAll(async () => {
    await new KafkaInspector(brokersOf(cluster)).createTopics([topic], 3, 3)
    // kcat goes first, because some libraries do not retry long enough for the first elections on a busy machine.
    await writeTopic(brokersOf(cluster), topic, kcatValues, ['-X', 'transactional.id=kcat'])
  }, 120_000)

  async function storedBy(library: KafkaLibrary): Promise<string[]> {
    const values = await readTopic(brokersOf(cluster), topic)
    return values.filter((value) => value.endsWith(`-${library}`)).sort()
  }

  test.each(allExcept(['kcat']))('%s commits and aborts', async (library) => {
    const program = new ClientProgram(library, 'transact', { brokers: brokersOf(cluster), topic })
    onTestFinished(() => program.stop())
    for (const name of ['first', 'aborted', 'last']) program.send(`${name}-${library}`)
    await program.finish()
    expect(await storedBy(library), program.log).toEqual([`first-${library}`, `last-${library}`])
  })

  test('kcat commits', async () => {
    expect(await storedBy('kcat')).toEqual(kcatValues)
  })
})

describe('when the group coordinator is killed', needs('kafka-clients'), () => {
  let outcomes: Map<KafkaLibrary, FailoverOutcome | Error>

  beforeAll(async () => {
    outcomes = await runFailover(brokersOf(cluster), kafkaLibraries, (address) =>
      cluster.nodes.find(({ kafka }) => kafka === address)!.kill(),
    )
  }, 480_000)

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
