// The last checks of a soak test. Once the load has ended, no node may keep anything of a deleted topic or have work
// pending, and none may have logged a failure that the faults do not explain.
import { existsSync, readdirSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { Client } from '@quorate/client'
import { shardsFolder, trashFolder } from '@quorate/node/storage/folder/layout'
import type { LocalCluster } from './local-cluster.ts'
import type { LocalNode } from './local-node.ts'
import { scrape } from './node-metrics.ts'

/** The metrics of pending work, which must be zero when nobody writes. */
const queues = ['quorate_mesh_queued_bytes', 'quorate_wal_pending_bytes', 'quorate_storage_holes']
const failures = /^(actor|handler)\.failed$/
/** The log events that only a damaged or full disk explains. */
const diskFailures = /^background\.failed$|\.halted$|^storage\.damaged$/
/** A kill can tear a write, which a node reports as damage with this detail. */
const tornWrite = 'entries may never have been written'
const failuresShownMax = 5

/** Resolves when the nodes have cleaned up. After a minute, rejects with what is left. */
export async function untilCleanedUp(
  cluster: LocalCluster,
  client: Client,
  credentials: string,
): Promise<void> {
  const isClean = async (): Promise<true> => {
    const left: string[] = []
    for (const node of cluster.nodes) {
      const metric = await scrape(node.http, credentials)
      const { checked: replicas } = await client.admin.canStop(node.id)
      left.push(...leftoversOf(node, replicas))
      for (const name of queues)
        if (metric(name) !== 0) left.push(`${node.id}: ${name} is ${metric(name)}`)
    }
    if (left.length > 0) throw new Error(left.join('; '))
    return true
  }
  await cluster.waitUntil('the nodes have cleaned up', isClean, { timeoutMs: 60_000, everyMs: 500 })
}

/** Describes the files that a node should have deleted or closed. `replicas` includes that of the metadata log. */
export function leftoversOf(
  { id, pid, data }: Pick<LocalNode, 'id' | 'pid' | 'data'>,
  replicas: number,
): string[] {
  const folders = namesIn(shardsFolder(data))
  return [
    ...(folders.length === replicas
      ? []
      : [`${id} has the directories ${folders} for ${replicas} replicas`]),
    ...namesIn(trashFolder(data)).map((name) => `${id} has not removed ${name}`),
    ...openFilesOf(pid)
      .filter((path) => path.startsWith(data) && path.endsWith(' (deleted)'))
      .map((path) => `${id} has not closed ${path}`),
  ]
}

/** Describes the first failures in a node's log. */
export function loggedFailures(
  node: Pick<LocalNode, 'id' | 'events'>,
  hadDiskFault: boolean,
): string[] {
  const found = node.events().filter(({ event = '', detail }) => {
    return (
      failures.test(event) || (diskFailures.test(event) && !hadDiskFault && detail !== tornWrite)
    )
  })
  return found
    .slice(0, failuresShownMax)
    .map((each) => `${node.id} has logged ${JSON.stringify(each)}`)
}

/** Returns the paths of a process's open files, or none on a system other than Linux. */
function openFilesOf(pid: number | undefined): string[] {
  const folder = `/proc/${pid}/fd`
  return namesIn(folder).flatMap((name) => {
    try {
      return [readlinkSync(join(folder, name))]
    } catch {
      // The file has been closed since it was listed.
      return []
    }
  })
}

function namesIn(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder) : []
}
