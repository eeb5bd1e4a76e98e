// Manages the data directory of a local cluster, which holds one directory per node: `n1`, `n2`, … A new cluster is
// formatted in `<data>.tmp` and then renamed, so a half-formatted cluster never exists under its real name. The
// cluster plan is kept as `plan.json`, so that nodes can be added, replaced and removed. Added nodes are started
// with the others. A lock allows only one `dev` per directory. For a new cluster, the lock is taken on `<data>.tmp`
// and is still held after the rename.
import {
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readIdentitySync } from '@quorate/node/storage/folder/identity'
import { isLockName } from '@quorate/node/storage/folder/layout'
import { lockDataFolder } from '@quorate/node/storage/folder/lock.io'
import { type ClusterPlan, membersOfPlan } from '@quorate/node/storage/folder/plan'
import { formatNode } from '@quorate/node/storage/offline/format'
import { counted } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { createSecretFile } from '../common/create-file.ts'
import { folderError } from '../common/folder-error.ts'
import { jsonText } from '../common/output.ts'
import { randomPlan, readPlanFile } from '../common/plan-file.ts'

interface DevDataNode {
  readonly id: string
  readonly folder: string
  /** Why this node cannot start. It is set only if the other nodes form a quorum without it. */
  readonly problem?: QuorateError
}

export interface DevData {
  readonly folder: string
  readonly clusterId: string
  /** True if the cluster was created with `--secure`. */
  readonly isSecure: boolean
  readonly nodes: readonly DevDataNode[]
  readonly lock: { release(): void }
}

export interface DevDataOptions {
  /**
   * The number of nodes. The default is the number in the data directory, or three if it is new.
   */
  readonly nodes: number | undefined
  /** Start without data, and remove the data on exit. */
  readonly ephemeral: boolean
  /** Create a locked cluster with TLS, and refuse the data of an open one. */
  readonly secure?: boolean
}

const defaultNodes = 3
const planFile = 'plan.json'
/**
 * The name of the file that marks a data directory as created by `--ephemeral`. Data without this file is
 * never removed.
 */
const ephemeralFile = 'ephemeral'
const bystanders = new Set([
  'dev.json',
  'dev.json.tmp',
  'dev.sock',
  'lock',
  'pid',
  '.DS_Store',
  'lost+found',
])

/**
 * Locks the data directory, and formats it if it is empty. With `ephemeral`, it first removes the data that an
 * earlier `--ephemeral` run left.
 */
export async function openDevData(data: string, options: DevDataOptions): Promise<DevData> {
  const folder = existsSync(data) ? realpathSync(data) : resolve(data)
  try {
    if (options.ephemeral) await removeEphemeral(folder)
    const lock =
      namesIn(folder).length === 0 ? await format(folder, options) : await lockDataFolder(folder)
    try {
      const nodes = nodesIn(folder, options)
      // If a killed `--ephemeral` run left this data, remove its marker, so that the data is now kept.
      if (!options.ephemeral) rmSync(join(folder, ephemeralFile), { force: true })
      return { folder, lock, ...nodes }
    } catch (error) {
      lock.release()
      throw error
    }
  } catch (error) {
    throw folderError(error, `--data ${data}`)
  }
}

/**
 * Releases the data directory, and removes it unless `keep` is set. All nodes must have stopped.
 */
export function closeDevData({ folder, lock }: DevData, keep: boolean): void {
  // Remove the pid file explicitly. A lock that was taken on `<data>.tmp` would look for it under that old path.
  rmSync(keep ? join(folder, 'pid') : folder, { recursive: true, force: true })
  lock.release()
}

function nodesIn(
  folder: string,
  { nodes: wanted, secure }: DevDataOptions,
): Omit<DevData, 'folder' | 'lock'> {
  const names = namesIn(folder)
  if (!names.some(isNodeFolder)) {
    const some = names.slice(0, 3).join(', ')
    throw new QuorateError('QUORATE_DATA_FOREIGN', `${folder} holds ${some}`)
  }
  const plan = planIn(folder) ?? firstPlan(folder, names.filter(isNodeFolder))
  const { clusterId, locked: isSecure = false } = plan
  if (secure && !isSecure) {
    const detail = `${folder} holds an open cluster, and --secure does not convert it`
    throw new QuorateError('QUORATE_DATA_EXISTS', detail)
  }
  const ids = membersOfPlan(plan).nodes.map(({ nodeId }) => nodeId)
  const count = ids.length
  if (wanted !== undefined && wanted !== count) {
    const detail = `${folder} holds a cluster of ${counted(count, 'node')}, but --nodes is ${wanted}`
    throw new QuorateError('QUORATE_DATA_EXISTS', detail)
  }
  const nodes = ids.map((id): DevDataNode => {
    const node = { id, folder: join(folder, id) }
    const problem = nodeProblem(node, clusterId, count)
    return problem === undefined ? node : { ...node, problem }
  })
  const problems = nodes.flatMap(({ problem }) => problem ?? [])
  // Tolerate a minority of broken nodes. Without the plan file, tolerate none, because they could not be replaced.
  const most = existsSync(join(folder, planFile)) ? (count - 1) / 2 : 0
  if (problems.length > most) throw problems[0]!
  return { clusterId, isSecure, nodes }
}

/** Reads the cluster plan from the first readable node, for a data directory without a plan file. */
function firstPlan(folder: string, names: readonly string[]): Omit<ClusterPlan, 'secret'> {
  const [first = '', ...others] = names
  try {
    return readIdentitySync(createNodeDisk(), join(folder, first)).plan
  } catch (error) {
    if (others.length === 0) throw error
    return firstPlan(folder, others)
  }
}

function nodeProblem(
  { id, folder }: DevDataNode,
  clusterId: string,
  count: number,
): QuorateError | undefined {
  if (!existsSync(folder)) {
    const detail = `${folder} is missing from a cluster of ${counted(count, 'node')}`
    return new QuorateError('QUORATE_STORAGE_DAMAGED', detail)
  }
  try {
    const found = readIdentitySync(createNodeDisk(), folder)
    if (found.clusterId !== clusterId) return new QuorateError('QUORATE_WRONG_CLUSTER', folder)
    if (found.nodeId === id) return undefined
    return new QuorateError('QUORATE_WRONG_NODE', `${folder} belongs to node ${found.nodeId}`)
  } catch (error) {
    if (error instanceof QuorateError) return error
    throw error
  }
}

function isNodeFolder(name: string): boolean {
  return /^n\d+$/.test(name)
}

async function format(folder: string, options: DevDataOptions): Promise<DevData['lock']> {
  const temporary = `${folder}.tmp`
  mkdirSync(temporary, { recursive: true, mode: 0o700 })
  const lock = await lockDataFolder(temporary)
  try {
    // Another `dev` may have formatted the directory before this one got the lock.
    if (namesIn(folder).length > 0) throw new QuorateError('QUORATE_DATA_IN_USE', folder)
    for (const name of namesIn(temporary)) rmSync(join(temporary, name), { recursive: true })
    await writeNodes(temporary, options)
    if (options.ephemeral) writeFileSync(join(temporary, ephemeralFile), '')
    rmSync(folder, { recursive: true, force: true })
    renameSync(temporary, folder)
    createNodeDisk().syncFolderSync(dirname(folder))
    return lock
  } catch (error) {
    lock.release()
    throw error
  }
}

async function writeNodes(folder: string, options: DevDataOptions): Promise<void> {
  const { nodes: count = defaultNodes } = options
  const ids = Array.from({ length: count }, (_, index) => `n${index + 1}`)
  // These addresses are placeholders. The real ports are chosen at each start and passed as flags.
  const nodes = ids.map((id, index) => ({ id, address: `127.0.0.1:${4222 + index}` }))
  const secure = options.secure ? await import('./secure.ts') : undefined
  const open = randomPlan(nodes)
  const plan = secure === undefined ? open : await secure.securedPlan(open)
  createSecretFile(join(folder, planFile), jsonText(plan))
  for (const id of ids) formatNode(createNodeDisk(), plan, id, join(folder, id))
  await secure?.writeCertificates(folder, plan)
}

/** Reads the cluster plan. Returns undefined for a data directory of an earlier version, which has no plan file. */
function planIn(folder: string): ClusterPlan | undefined {
  const file = join(folder, planFile)
  return existsSync(file) ? readPlanFile(file) : undefined
}

/** Removes the data that a killed `dev --ephemeral` left. It refuses to remove any other data. */
async function removeEphemeral(folder: string): Promise<void> {
  const names = namesIn(folder)
  if (names.length === 0) return
  if (!names.includes(ephemeralFile)) {
    const detail = `${folder}; --ephemeral would delete it on exit, so it needs an empty directory`
    throw new QuorateError('QUORATE_DATA_EXISTS', detail)
  }
  const locks = [await lockDataFolder(folder)]
  try {
    for (const name of names.filter(isNodeFolder)) {
      locks.push(await lockDataFolder(join(folder, name)))
    }
    rmSync(folder, { recursive: true, force: true })
  } finally {
    for (const lock of locks) lock.release()
  }
}

/**
 * Lists a directory, ignoring files that are not data, such as the lock (`bystanders`). A missing directory
 * counts as empty.
 */
function namesIn(folder: string): string[] {
  if (!existsSync(folder)) return []
  return readdirSync(folder).filter((name) => !bystanders.has(name) && !isLockName(name))
}

/**
 * `<data>/dev.json` tells other programs where the nodes are and how to start one by hand. It exists from the
 * moment the cluster serves until `dev` stops, and lists the nodes that have been ready at least once.
 */
export interface DevFile {
  readonly version: 1
  readonly clusterId: string
  /** The address of the console. It is absent only if `dev` could not listen on any port. */
  readonly console?: string | undefined
  readonly nodes: readonly DevFileNode[]
}

export interface DevFileNode {
  readonly id: string
  /**
   * The pid of the process that `dev` last started for this node. If the node was restarted by hand,
   * `<data>/<id>/pid` has the current pid.
   */
  readonly pid: number
  readonly nats: string
  readonly http: string
  /** The node's address for Kafka clients, as `host:port`. It is present only with `--kafka`. */
  readonly kafka?: string | undefined
  readonly data: string
  /** The command that restarts this node by hand. It needs no environment or working directory. */
  readonly command: readonly string[]
}

export function writeDevFile(folder: string, content: DevFile): void {
  const path = join(folder, 'dev.json')
  writeFileSync(`${path}.tmp`, jsonText(content))
  renameSync(`${path}.tmp`, path)
}

export function removeDevFile(folder: string): void {
  rmSync(join(folder, 'dev.json'), { force: true })
}
