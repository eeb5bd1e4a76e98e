// Tellers (teller-main.ts) book transfers over partitions while they and the
// nodes are killed at random. At the end the books are audited (transfer-books.ts).
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Client, Topic } from '@quorate/client'
import { disownProcess, ownProcess, type PlannedCluster } from 'quorate/laboratory'
import { audit, type BookEntry, entries, post, postings } from './transfer-books.ts'
import { untilSettled } from './workers.ts'

export interface TransfersResult {
  readonly booked: number
  /** The number of transfers that were booked although no teller saw the outcome. */
  readonly unheard: number
  readonly problems: readonly string[]
}

const patience = { timeoutMs: 120_000, everyMs: 100 }

export async function runTransfers(
  cluster: PlannedCluster,
  transfers: number,
  rounds: number,
): Promise<TransfersResult> {
  const client = await cluster.connect()
  await client.admin.createTopic(entries, { partitions: 6 })
  await client.admin.createTopic(postings, { partitions: 5 })
  const file = join(cluster.folder, 'transfers.notes')
  writeFileSync(file, '')
  const progress = async (): Promise<void> => {
    const goal = appliedIn(file) + transfers / (2 * rounds)
    await cluster.waitUntil('transfers go on', () => appliedIn(file) >= goal, patience)
  }
  const kills = ['a', 'b'].map((name) => startNotifier(cluster, file, name))
  try {
    for (let round = 0; round < rounds; round += 1) {
      await progress()
      const node = cluster.nodes[randomInt(cluster.nodes.length)]!
      await Promise.all([node.kill(), kills.shift()!()])
      kills.push(startNotifier(cluster, file, `r${round}`))
      await progress()
      await cluster.restart(node.id)
    }
  } finally {
    await Promise.all(kills.map((kill) => kill()))
  }
  await using poster = await post(client)
  const isDecided = async () => (await client.admin.listTransactions()).length === 0
  await cluster.waitUntil('all is decided', isDecided, patience)
  await untilSettled(client, 'posting', patience.timeoutMs)
  await poster.close()
  const all = await read(client, entries)
  const booked = new Set(all.map(({ transfer }) => transfer)).size
  const problems = audit(toldIn(file), all, await read(client, postings))
  return { booked, unheard: booked - appliedIn(file), problems }
}

/** Starts a teller process and returns a function that kills it. */
function startNotifier(cluster: PlannedCluster, file: string, name: string): () => Promise<void> {
  const words = [join(import.meta.dirname, './teller-main.ts'), file, name, ...cluster.servers]
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'ignore', 'inherit'] })
  ownProcess(child.pid!)
  const ended = once(child, 'exit').finally(() => disownProcess(child.pid!))
  return async () => {
    child.kill('SIGKILL')
    const [code] = await ended
    if (code !== null) throw new Error(`teller ${name} ended by itself, with code ${code}`)
  }
}

function toldIn(file: string): Map<string, string> {
  const lines = readFileSync(file, 'utf8').split('\n').slice(0, -1)
  return new Map(lines.map((line) => line.split(' ') as [string, string]))
}

function appliedIn(file: string): number {
  return readFileSync(file, 'utf8').split(' applied\n').length - 1
}

async function read(client: Client, topic: Topic<BookEntry>): Promise<BookEntry[]> {
  const all: BookEntry[] = []
  for await (const { value } of client.stream(topic, { from: 'earliest', until: 'end' })) {
    all.push(value)
  }
  return all
}
