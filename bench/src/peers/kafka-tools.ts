// The `kafka` benchmark runs Kafka's own ProducerPerformance and ConsumerPerformance against quorate and Kafka in turn,
// and commits transactions with Kafka's Java producer.
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { kafkaVersion } from '@quorate/cluster-tests'
import { checkDistinctNames } from '../checkout.ts'
import { chosen } from '../chosen.ts'
import { cpuSeconds } from '../process-usage.ts'
import type { BenchmarkResult } from '../report.ts'
import { type Figures, summary } from './figures.ts'
import { JavaRunner } from './java-runner.ts'
import { commitTransactions } from './kafka-transactions.ts'
import { type PeersOptions, takeTurns, untilQuiet } from './peers.ts'
import { type BenchmarkTopic, recordValue } from './system.ts'
import { kafka } from './systems/kafka.ts'
import { checkoutForKafka, quorateForKafka } from './systems/quorate.ts'

export interface KafkaToolsOptions extends PeersOptions {
  /** The number of records that the producer sends in one turn. */
  readonly records: number
}

/** Consuming is much faster than producing, so this many groups read the topic, one after another. */
const groups = 3
const producerTool = 'org.apache.kafka.tools.ProducerPerformance'
const consumerTool = 'org.apache.kafka.tools.ConsumerPerformance'

export async function kafkaTools(options: KafkaToolsOptions): Promise<BenchmarkResult> {
  const known = [quorateForKafka, kafka(false), kafka(true)]
  const names = chosen(
    'system',
    known.map(({ name }) => name),
    options.systems,
  )
  const compared = [
    ...known.filter(({ name }) => names.includes(name)),
    ...(options.checkouts ?? []).map(checkoutForKafka),
  ]
  checkDistinctNames(compared.map(({ name }) => name))
  const parts = chosen('part', ['records', 'transactions'], options.parts)
  kafka(false).checkInstalled?.()
  // With `--record-size`, the producer would draw every byte at random, and take that CPU time from the brokers.
  const payloadFile = join(options.dataFolder, 'payload')
  writeFileSync(payloadFile, recordValue)
  using tools = new JavaRunner('ToolRunner.java')
  using producers = new JavaRunner('TransactionRunner.java')
  const systems = await takeTurns(compared, options, async (topic, pids, isWarmUp) => {
    const figures: Figures = {}
    if (parts.includes('records')) {
      const run = { tools, topic, pids, records: options.records }
      Object.assign(figures, await produce(run, payloadFile))
      if (isWarmUp) await consumeInSmallFetches(run)
      await untilQuiet(pids, 2)
      Object.assign(figures, await consume(run))
    }
    if (parts.includes('transactions'))
      Object.assign(figures, await commitTransactions(producers, topic, pids, options.seconds))
    return figures
  })
  const references = systems.filter(({ name }) => name !== quorateForKafka.name)
  const place = `The servers of one system share the machine with the tools of Kafka ${kafkaVersion()}. The Node.js clients only manage the topics.`
  return { tables: summary(systems, references), raw: { systems }, place }
}

interface Run {
  readonly tools: JavaRunner
  readonly topic: BenchmarkTopic
  readonly pids: readonly number[]
  readonly records: number
}

async function produce(run: Run, payloadFile: string): Promise<Figures> {
  const { tools, topic, pids, records } = run
  const cpu = cpuSeconds(pids)
  const lines = await tools.run([
    producerTool,
    ...commonArguments(run),
    ...['--throughput', '-1', '--payload-file', payloadFile],
  ])
  const cpuPerRecord = (1e6 * cpu()) / records
  const stored = await topic.stored()
  if (stored !== records) throw new Error(`The topic holds ${stored} of ${records} records.`)
  return { toolProduced: producerRate(lines, records), cpuPerRecord }
}

async function consume(run: Run): Promise<Figures> {
  const { tools, pids, records } = run
  const cpu = cpuSeconds(pids)
  let seconds = 0
  for (let group = 0; group < groups; group += 1) {
    const words = [...commonArguments(run), '--group', randomUUID()]
    seconds += fetchSeconds(await tools.run([consumerTool, ...words]), records)
  }
  const consumed = groups * records
  return { toolConsumed: consumed / seconds, cpuPerConsumed: (1e6 * cpu()) / consumed }
}

/** A measured run sends each server only a few dozen fetches, which are too few for its compiler to optimize them. */
async function consumeInSmallFetches(run: Run): Promise<void> {
  const words = [...commonArguments(run), '--group', randomUUID(), '--fetch-size', '32768']
  fetchSeconds(await run.tools.run([consumerTool, ...words]), run.records)
}

function commonArguments({ topic, records }: Run): string[] {
  if (topic.kafka === undefined) throw new Error('The system does not serve Kafka clients.')
  const { bootstrap, name } = topic.kafka
  return ['--bootstrap-server', bootstrap, '--topic', name, '--num-records', `${records}`]
}

/** Returns the records per second in the summary of ProducerPerformance. Throws if a send has failed. */
export function producerRate(lines: readonly string[], records: number): number {
  const [, sent, rate] = /^(\d+) records sent, ([\d.]+) records\/sec/.exec(lines.at(-1) ?? '') ?? []
  if (Number(sent) === records) return Number(rate)
  throw new Error(`The producer did not send ${records} records: ${lines.at(-1)}`)
}

/** Returns the time that ConsumerPerformance took after joining its group. Throws if it has missed records. */
export function fetchSeconds(lines: readonly string[], records: number): number {
  const names = lines.find((line) => line.startsWith('start.time'))?.split(', ') ?? []
  const column = (name: string): number => Number(lines.at(-1)?.split(', ')[names.indexOf(name)])
  if (column('data.consumed.in.nMsg') >= records) return column('fetch.time.ms') / 1000
  throw new Error(`The consumer did not read ${records} records: ${lines.at(-1)}`)
}
