// Runs a Flink job with the exactly-once KafkaSink while a node is killed, kills the job, and restarts it from a
// checkpoint. Guarantees 84 and 85.
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { type LocalNode, PlannedCluster, runCommand } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { shortRunOptions } from '../../../src/kafka/apache-kafka.ts'
import { brokersOf, KafkaInspector } from '../../support/kafka/admin.ts'
import { javaTimeoutMs, startJava, untilJava } from '../../support/kafka/java-program.ts'
import { numbered, readTopic, writeTopic } from '../../support/kafka/kcat.ts'
import { WireConnection } from '../../support/kafka/wire-connection.ts'
import { flinkLibraries, needs } from '../../support/needs.ts'

const libraries = join(flinkLibraries, '*')

let cluster: PlannedCluster
let brokers: string
let inspector: KafkaInspector

/** Describes the open transactions whose transactional id has this prefix. */
async function openTransactions(prefix: string) {
  const coordinator = await WireConnection.open(await inspector.coordinator('any'))
  const filters = { stateFilters: ['Ongoing'], producerIdFilters: [] }
  const listed = await coordinator.request('ListTransactions', filters)
  expect(listed.errorCode).toBe(0)
  const transactionalIds = listed.transactionStates
    .map(({ transactionalId }) => transactionalId)
    .filter((id) => id.startsWith(prefix))
  return (await coordinator.request('DescribeTransactions', { transactionalIds })).transactionStates
}

async function killCoordinator(): Promise<LocalNode> {
  const { host, port } = await inspector.coordinator('any')
  const node = cluster.nodes.find(({ kafka }) => kafka === `${host}:${port}`)!
  await node.kill()
  return node
}

describe('a Flink job', needs('flink', 'kafka-clients', 'javac'), () => {
  beforeAll(async () => {
    cluster = await PlannedCluster.start({ kafka: true })
    brokers = brokersOf(cluster)
    inspector = new KafkaInspector(brokers)
    const source = resolve(import.meta.dirname, '../../../kafka/applications/flink/Copier.java')
    const options = [...shortRunOptions.map((option) => `-J${option}`), '-proc:none']
    const args = [...options, '-d', cluster.folder, '-cp', libraries, source]
    const compiled = await runCommand('javac', args, { timeoutMs: javaTimeoutMs })
    expect(compiled.exitCode, compiled.stderr).toBe(0)
  }, 300_000)
  afterAll(() => cluster?.stop(), 60_000)

  test.for(['default', 'POOLING'])(
    'with the %s naming of transactions copies each record once, although a node and the job are killed',
    { timeout: 900_000 },
    async (naming) => {
      const [input, output] = [`input-${naming}`, `output-${naming}`]
      const folder = join(cluster.folder, naming)
      mkdirSync(folder)
      await inspector.createTopics([input, output], 4, 3)
      const start = (id: string, ...checkpoint: string[]) => {
        const words = ['Copier', brokers, input, output, naming, folder, ...checkpoint]
        return startJava(folder, id, cluster.folder + delimiter + libraries, words)
      }
      const values: string[] = []
      const write = (prefix: string) => {
        values.push(...numbered(prefix, 3000))
        return writeTopic(brokers, input, numbered(prefix, 3000))
      }
      const untilCopied = (job: LocalNode, count: number) =>
        untilJava([job], `${count} records are copied`, async () => {
          const copies = await readTopic(brokers, output)
          return copies.length >= count && copies
        })

      await write('first')
      const job = start('first-run')
      await untilCopied(job, 1)
      await write('second')
      const killed = await killCoordinator()
      const { length: before } = await untilCopied(job, 1)
      expect(before, 'the kill must interrupt the job').toBeLessThan(values.length)
      await untilCopied(job, values.length)
      await cluster.restart(killed.id)

      // The job stops with two open transactions. The restart must commit the first one and abort the second one.
      writeFileSync(join(folder, 'pause'), '')
      await write('third')
      const checkpoint = await untilJava([job], 'the job has paused after a checkpoint', () => {
        const paused = job.events().find(({ event }) => event === 'paused')
        const path = join(folder, 'checkpoints', `chk-${paused?.['checkpoint']}`)
        return existsSync(join(path, '_metadata')) && path
      })
      const left = await untilJava([job], 'a subtask has two open transactions', async () => {
        const open = await openTransactions(output)
        const bySubtask = Map.groupBy(open, (each) => each.transactionalId.split('-').at(-2))
        return [...bySubtask.values()].find((own) => own.length === 2)
      })
      expect(left.map((each) => each.transactionTimeoutMs)).toEqual([3_600_000, 3_600_000])
      await job.kill()
      rmSync(join(folder, 'pause'))

      const restarted = start('second-run', checkpoint)
      await untilCopied(restarted, values.length)
      await untilJava([restarted], 'no transaction is open', async () => {
        return (await openTransactions(output)).length === 0
      })
      expect((await readTopic(brokers, output)).sort()).toEqual(values.sort())
    },
  )
})
