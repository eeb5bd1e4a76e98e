// BullMQ as a system of the `peers` benchmark, on one Redis server that calls fsync before it answers. Redis replicates
// asynchronously, so replicas would add nothing to what an acknowledgement means.
import { spawnSync } from 'node:child_process'
import type { EventEmitter } from 'node:events'
import { type LocalNode, waitUntil } from '@quorate/cluster-tests'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { pidsOf } from '../../process-usage.ts'
import { checkInstalled, checkLibrary, library, libraryVersion } from '../installed.ts'
import { killServers, newServer, startServer } from '../processes.ts'
import { type BenchmarkTopic, countdown, recordValue, type System } from '../system.ts'

interface Closable extends EventEmitter {
  close(): Promise<void>
}

interface Queue extends Closable {
  add(name: string, data: string): Promise<unknown>
  getJobCountByTypes(...types: string[]): Promise<number>
  obliterate(options: object): Promise<void>
}

interface Library {
  readonly Queue: new (name: string, options: object) => Queue
  readonly Worker: new (name: string, handler: () => Promise<void>, options: object) => Closable
}

/** BullMQ's guide suggests a concurrency of 100 to 300 for jobs that use little CPU. */
const concurrency = 300
const redisVersion = (): string | undefined =>
  /v=(\S+)/.exec(spawnSync('redis-server', ['--version'], { encoding: 'utf8' }).stdout ?? '')?.[1]

export const bullMq: System = {
  name: 'bullmq',
  label: 'BullMQ',
  sendAck: 'fsync on one Redis server, without replicas (appendfsync always)',
  consumerAck: 'Each job is completed and removed, with fsync on the one server.',
  charted: true,
  single: true,
  checkInstalled() {
    checkInstalled('Redis', redisVersion() !== undefined, 'apt-get install redis-server')
    checkLibrary('bullmq')
  },
  async start(folder) {
    const [port] = (await freePorts(1)) as [number]
    const server = newServer('redis', port, folder, [
      ...['redis-server', '--bind', '127.0.0.1', '--port', String(port), '--dir', folder],
      ...['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''],
      ...['--maxmemory-policy', 'noeviction'],
    ])
    await startServer(server)
    return {
      versions: `Redis ${redisVersion()}, ${libraryVersion('bullmq')}, ${libraryVersion('ioredis')}`,
      pids: () => pidsOf([server]),
      open: (name) => open(server, port, name),
      stop: () => killServers([server]),
    }
  },
}

async function open(server: LocalNode, port: number, name: string): Promise<BenchmarkTopic> {
  const { Queue, Worker } = library<Library>('bullmq')
  // BullMQ waits at least a second before it reconnects, which would hide how long Redis takes to restart.
  const connection = {
    host: '127.0.0.1',
    port,
    retryStrategy: () => 50,
    maxRetriesPerRequest: null,
  }
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } })
  // The kill causes connection errors. An error that matters also fails a send or a count.
  queue.on('error', () => {})
  const data = recordValue.toString()
  const send = () => queue.add('record', data)
  const stored = () => queue.getJobCountByTypes('waiting', 'active', 'failed')
  let worker: Closable | undefined
  await stored()
  return {
    send,
    stored,
    async drain(records, handled) {
      const { handle, done } = countdown(records, handled)
      worker = new Worker(name, async () => handle(), { connection, concurrency })
      await done
      await waitUntil('all jobs are completed', async () => (await stored()) === 0, { everyMs: 5 })
    },
    leader: async () => ({ send, kill: () => server.kill(), restart: () => startServer(server) }),
    async close() {
      await worker?.close()
      await queue.obliterate({ force: true }).finally(() => queue.close())
    },
  }
}
