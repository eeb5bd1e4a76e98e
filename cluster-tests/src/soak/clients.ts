// Starts the users, the topics, the readers and the other programs of the soak test, and fills its largest topic.
import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { type Client, type ConnectOptions, connect, topic, topics } from '@quorate/client'
import { quorateScript } from 'quorate/laboratory'
import { pythonCommand, pythonPackage } from '../process/python.ts'
import type { SoakCluster } from './cluster.ts'
import { type SoakIssuer, tokenUsers } from './issuer.ts'
import { acknowledged, ledgerFileIn, type SoakLedger } from './ledger.ts'
import { SoakProgram } from './program.ts'
import { bulkBytesPerSecondAndNode, bulkRecordBytes, topicsOf } from './shape.ts'
import { readValue, valueFor } from './values.ts'

/** What the parts of the soak test share. */
export interface SoakContext {
  readonly cluster: SoakCluster
  readonly issuer: SoakIssuer
  readonly ledger: SoakLedger
  /** A client with the role `admin`. */
  readonly owner: Client
  /** The directory for the logs of this part of the test. */
  readonly logs: string
}

export const textCodec = { codec: 'text' } as const
export const backupKeptHours = 2
export const backupFolderIn = (folder: string): string => join(folder, 'backups')
const kafkaPackages = resolve(import.meta.dirname, '../../../.cache/kafka-clients/python')

/** Creates whatever an earlier part of the test has not created. */
export async function setUp(context: SoakContext): Promise<void> {
  const { cluster, ledger, owner } = context
  if (ledger.fact('filled') !== undefined) return
  for (const { name, options } of topicsOf(ledger.shape))
    await owner.admin.createTopic(name, { ...options, ifNotExists: true, timeout: '1m' })
  for (const user of tokenUsers) {
    if (ledger.fact(`user ${user}`) !== undefined) continue
    const rate = user === 'bulk' ? `${bulkBytesPerSecondAndNode / 1024}KiB/s` : '20MiB/s'
    await cluster.command(
      ...['user', 'add', user, '--oidc', `sub=${user}`, '--produce', '>', '--consume', '>'],
      ...['--group', '*', '--transactional-id', 'kafka-*', '--produce-rate', rate],
      ...['--consume-rate', '40MiB/s', '--max-connections', '50', '--max-disk', '20GiB'],
    )
    ledger.setFact(`user ${user}`, 'added')
  }
  const backupLogin = join(cluster.folder, 'backup.json')
  if (!existsSync(backupLogin))
    await cluster.command('user', 'add', 'backup', '--backup', '--out', backupLogin)
  await fill(context)
  ledger.setFact('filled', 'yes')
}

/** Fills each partition of `bulk` up to its retention. */
async function fill({ ledger, owner }: SoakContext): Promise<void> {
  const { options } = topicsOf(ledger.shape).find(({ name }) => name === 'bulk')!
  const bulk = topic('bulk', textCodec)
  const producer = owner.producer({ deliveryTimeout: '5m' })
  const wanted = Math.ceil((options.retentionBytes! + options.segmentBytes! / 2) / bulkRecordBytes)
  const ends = await owner.admin.offsets(bulk, { at: 'latest' })
  const fillPartition = async ({ partition, offset }: (typeof ends)[number]): Promise<void> => {
    for (let stored = offset; stored < wanted; stored += 1) {
      const [id = 0] = ledger.intend('fill', [{ topic: bulk.name }])
      const sent = await producer.send(bulk, valueFor(id, bulkRecordBytes), { partition })
      ledger.deliver(acknowledged, { id, isIntact: true }, { ...sent, topic: bulk.name })
      ledger.settle([id], 'stored')
    }
  }
  await Promise.all(ends.map(fillPartition))
  await producer.close()
}

export function connectWith({ cluster }: SoakContext, login: ConnectOptions): Promise<Client> {
  return connect(cluster.servers, { ...login, tls: { ca: readFileSync(cluster.caFile, 'utf8') } })
}

/** Starts the native groups. They run until the client is closed. */
export async function startNativeReaders({ ledger }: SoakContext, client: Client): Promise<void> {
  const results = topic('results', textCodec)
  const sources = {
    handler: topic('orders', textCodec),
    results,
    large: topic('large', textCodec),
    tenants: topics('tenant.>', textCodec),
  }
  const retry = { attempts: 'unlimited', backoff: ['1s'] } as const
  for (const [group, source] of Object.entries(sources)) {
    const options = { group, retry, concurrency: 32, onError: (): void => {} }
    const consumer = await client.consume(source, options, (message) => {
      const { value, key, offset, attempt } = message
      if (group === 'handler') message.send(results, value, { key: key! })
      if (offset % 50 === 0 && attempt === 1) throw new Error('this attempt fails on purpose')
      ledger.deliver(group, readValue(value), message)
    })
    consumer.closed.catch((error) => ledger.note('problem', `the group ${group} failed: ${error}`))
  }
}

export interface SoakPrograms {
  readonly python: SoakProgram
  readonly kafka: SoakProgram
  readonly kafkaTransactions: SoakProgram
  readonly backup: SoakProgram
  readonly all: readonly SoakProgram[]
}

export function startPrograms({ cluster, issuer, ledger, logs }: SoakContext): SoakPrograms {
  const all: SoakProgram[] = []
  const start = (name: string, command: string[], environment = {}): SoakProgram => {
    all.push(new SoakProgram({ name, command, environment }, logs, ledger))
    return all.at(-1)!
  }
  const client = (user: 'python' | 'kafka', name: string, ...words: string[]): SoakProgram => {
    const isKafka = user === 'kafka'
    const script = join(import.meta.dirname, `python/with_${isKafka ? 'kafka' : 'quorate'}.py`)
    return start(`${user}-${name}`, [isKafka ? 'python3' : pythonCommand, '-B', script, ...words], {
      PYTHONPATH: [join(pythonPackage, 'src'), kafkaPackages].join(delimiter),
      SERVERS: cluster.nodes.map(({ kafka, http }) => (isKafka ? kafka : `https://${http}`)).join(),
      TOKEN_FILE: issuer.tokenFileOf(user),
      CA_FILE: cluster.caFile,
      LEDGER: ledgerFileIn(cluster.folder),
    })
  }
  client('python', 'worker', 'consume', 'python', 'orders')
  for (const member of [1, 2]) {
    client('kafka', `classic-${member}`, 'consume', 'classic', 'orders', 'large')
    client('kafka', `consumer-${member}`, 'consume', 'consumer', 'orders')
  }
  const backup = [
    ...[process.execPath, quorateScript, 'backup', 'create', backupFolderIn(cluster.folder)],
    ...['--every', '5s', '--keep', `${backupKeptHours}h`, '--server', cluster.servers.join()],
    ...['--credentials', join(cluster.folder, 'backup.json')],
  ]
  return {
    python: client('python', 'sender', 'send'),
    kafka: client('kafka', 'sender', 'send'),
    kafkaTransactions: client('kafka', 'transactions', 'transact'),
    backup: start('backup', backup),
    all,
  }
}
