// A standby that follows the journal of a fault plan, and loses power now and then. At the restore, each new node takes
// over a copy of its prepared files, and must end up with the logs of a plain restore. Guarantee 97.
import { eventClass } from '@quorate/actors/testing'
import { readWhole } from '@quorate/backup/files/catalog'
import type { BackupFolder } from '@quorate/backup/files/reader'
import { standbyFolderOf } from '@quorate/backup/prepared/standby-folder'
import { restoreNode } from '@quorate/backup/restore/restore-node'
import { prepareStandby } from '@quorate/backup/standby/standby-pass'
import type { Disk } from '@quorate/node/storage/disk/disk'
import { ensureFolderSync } from '@quorate/node/storage/disk/folders'
import { writeNewFileSync } from '@quorate/node/storage/folder/checked-text'
import type { ClusterPlan } from '@quorate/node/storage/folder/plan'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { type DumpedShard, dumpStorage } from '@quorate/node/storage/offline/dump'
import { QuorateError } from '@quorate/protocol'
import { dataFolder } from '../../simulator/cluster/simulated-node.ts'
import { SimulatedContent } from '../../simulator/devices/simulated-content.ts'
import { SimulatedDisk } from '../../simulator/devices/simulated-disk.ts'
import type { CommandContext } from './journal-command.ts'
import { scratchFolder } from './restored-run.ts'

/** One pass in this many loses power, at one of its first `changesMax` changes of the disk. */
const powerCutEvery = 3
const changesMax = 150

export class JournalStandby {
  readonly #context: CommandContext
  readonly #disk: SimulatedDisk
  #isRunning = false
  /** The time of the latest point that a pass has reached. */
  #reachedMs = 0

  constructor(context: CommandContext) {
    const { simulation: scheduler } = context.cluster
    this.#context = context
    this.#disk = new SimulatedDisk({ name: 'standby', scheduler, random: scheduler.random })
  }

  start(): void {
    this.#isRunning = true
    this.#passLater()
  }

  stop(): void {
    this.#isRunning = false
  }

  /** Formats a node from a copy of the prepared files, and returns how its logs differ from those of a plain restore. */
  format(
    disk: Disk,
    plan: ClusterPlan,
    node: string,
    source: BackupFolder,
    pointMs: number,
  ): string[] {
    const { count } = this.#context
    const prepared = standbyFolderOf(dataFolder)
    if (this.#disk.tree.find(prepared) !== undefined) {
      this.#copy(prepared, disk)
      count(pointMs < this.#reachedMs ? 'formats behind a standby' : 'formats from a standby')
    }
    restoreNode(disk, plan, node, dataFolder, { ...source, ...this.#steps() })
    const plain = scratchFolder().disk
    restoreNode(plain, plan, node, dataFolder, source)
    const [own, wanted] = [logsOn(disk), logsOn(plain)]
    const differing = [...new Set([...own.keys(), ...wanted.keys()])].filter(
      (key) => own.get(key) !== wanted.get(key),
    )
    return differing.map((key) => `the log ${key} of ${node} differs from that of a plain restore`)
  }

  #passLater(): void {
    const { cluster, plan } = this.#context
    const { simulation } = cluster
    const delayMs = 1 + simulation.random.integer('standby/after', 2 * plan.standbyEveryMs)
    simulation.at(simulation.nowMs + delayMs, eventClass.timer, () => {
      if (!this.#isRunning) return
      this.#pass()
      this.#passLater()
    })
  }

  #pass(): void {
    const { cluster, target, count } = this.#context
    const { random } = cluster.simulation
    const device = this.#disk
    const { life } = device
    if (random.integer('standby/power', powerCutEvery) === 0) {
      const operation = 1 + random.integer('standby/power-at', changesMax)
      device.crashPoints.set({ operation, when: 'after' }, () => device.crash('power'))
    }
    const place = { disk: device.process(), folder: dataFolder, from: target.unreliable() }
    try {
      const checksFiles = random.integer('standby/check', 2) === 0
      const point = prepareStandby({ ...place, ...this.#steps(), checksFiles })
      this.#reachedMs = point.timeMs
      cluster.trace('call.standby', point)
      count('standby passes')
    } catch (error) {
      const isEarly = error instanceof QuorateError && error.code === 'QUORATE_BACKUP_NOT_FOUND'
      cluster.trace('call.standby', { error: String(error) })
      if (device.life !== life) count('power cuts of the standby')
      else if (!isEarly || this.#reachedMs > 0)
        cluster.alarms.push(`a pass of the standby fails: ${(error as Error).stack}`)
    }
    device.crashPoints.clear()
  }

  #steps(): { readonly stepBytes?: number } {
    const { objectBytesMax } = this.#context.plan
    return objectBytesMax === 0 ? {} : { stepBytes: 4 * objectBytesMax }
  }

  /** Copies a file or a directory to another disk, and syncs it there. */
  #copy(path: string, to: Disk): void {
    const { tree } = this.#disk
    if (tree.find(path) instanceof SimulatedContent) {
      writeNewFileSync(to, path, readWhole({ disk: this.#disk.process(), folder: path }, path))
      return
    }
    ensureFolderSync(to, path)
    for (const name of tree.list(path) ?? []) this.#copy(`${path}/${name}`, to)
    to.syncFolderSync(path)
  }
}

/** Describes each log of a stopped node by its start, its entries and its latest state. */
function logsOn(disk: Disk): Map<string, string> {
  const describe = ({ logStartIndex, term, rows, checkpoint }: DumpedShard): string => {
    const state = Buffer.from(checkpoint?.state ?? []).toString('base64')
    return JSON.stringify([logStartIndex, term, [...rows], checkpoint?.index, state])
  }
  const { groups } = dumpStorage(disk, dataFolder)
  return new Map(groups.map((log) => [shardKey(log.group), describe(log)]))
}
