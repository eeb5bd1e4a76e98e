// Measures a node process's memory, open files, disk usage and replica folders. It needs Linux.
// The laboratory's usage-levels.ts decides whether they grow.
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { bytesBelow } from '@quorate/laboratory/self-test/processes/node-metrics'
import { type LocalNode, waitUntil } from 'quorate/laboratory'

export interface NodeUsage {
  readonly residentBytes: number
  readonly openFiles: number
  readonly diskBytes: number
  /** The number of replica folders, including those that await removal. */
  readonly folders: number
}

/** What is left in use after a collection of all garbage. */
export interface MemoryInUse {
  readonly heapUsed: number
  /** Buffers, most of them records in the cache. */
  readonly external: number
}

/** For node processes whose memory is asked for. */
export const memoryArguments: readonly string[] = [
  '--expose-gc',
  '--import',
  new URL('./tell-memory.ts', import.meta.url).href,
]

const kib = 1024

export function residentBytesOf({ pid }: LocalNode): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return Number(/^VmRSS:\s+(\d+) kB/m.exec(status)?.[1]) * kib
}

export function usageOf(node: LocalNode): NodeUsage {
  return {
    residentBytes: residentBytesOf(node),
    openFiles: readdirSync(`/proc/${node.pid}/fd`).length,
    diskBytes: bytesBelow(node.data),
    folders: replicaFolders(node).length + trashOf(node).length,
  }
}

/** Names of the folders of its replicas. */
export function replicaFolders({ data }: LocalNode): string[] {
  return namesIn(join(data, 'groups'))
}

export function trashOf({ data }: LocalNode): string[] {
  return namesIn(join(data, 'trash'))
}

/** Returns the deleted files of its data directory that the node still has open. */
export function deletedFilesOpen({ pid, data }: LocalNode): string[] {
  const folder = `/proc/${pid}/fd`
  const targets = readdirSync(folder).flatMap((name) => {
    try {
      return [readlinkSync(join(folder, name))]
    } catch {
      // Closed since it was listed.
      return []
    }
  })
  return targets.filter((path) => path.startsWith(data) && path.endsWith(' (deleted)'))
}

export async function memoryInUse(node: LocalNode): Promise<MemoryInUse> {
  const file = `${node.data}.memory`
  rmSync(file, { force: true })
  node.signal('SIGUSR2')
  await waitUntil(`${node.id} tells its memory`, () => existsSync(file))
  return JSON.parse(readFileSync(file, 'utf8')) as MemoryInUse
}

function namesIn(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder) : []
}
