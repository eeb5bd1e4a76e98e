// Takes a majority of the nodes away under load, and recovers a backup from the data directories of the others. The
// survivors cannot tell this from a permanent loss. The lost nodes return afterwards, and write a second history that
// shares no id with the restored one. Guarantee 79.

import { shardName } from '@quorate/backup/files/manifest'
import type { Backup } from '@quorate/backup/files/reader'
import {
  type SalvageOptions,
  type SalvageResult,
  salvageNode,
} from '@quorate/backup/salvage/salvage'
import { metadataKey, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import type { EntryFacts } from '../../simulator/checkers/commit-history.ts'
import { BackupWitness } from '../../simulator/cluster/backup-witness.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { dataFolder, type SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import { losses } from '../../simulator/plan/plan-backup.ts'

/** Returns the backup directory into which the survivors are salvaged. It is called once, when all nodes are down. */
type OpenDirectory = () => Omit<SalvageOptions, 'data'>

/** The time after a power cut in which messages of the lost node may still arrive. */
const inFlightMs = 1_000
const catchUpMs = 10_000
/** How long the survivors run without a quorum. A leader among them appends entries that it cannot commit. */
const aloneMs = 200
/** How long the lost nodes run without the survivors, so that they can overwrite those entries. */
const returnedMs = 1_500

export class MajorityLoss {
  readonly #cluster: SimulatedCluster
  readonly #open: OpenDirectory
  readonly #count: (what: string) => void
  readonly #lost: readonly SimulatedNode[]
  readonly #survivors: readonly SimulatedNode[]

  constructor(cluster: SimulatedCluster, open: OpenDirectory, count: (what: string) => void) {
    const { nodes, simulation } = cluster
    const first = simulation.random.integer('backup/lost', nodes.length)
    const turned = [...nodes.slice(first), ...nodes.slice(0, first)]
    const majority = Math.floor(nodes.length / 2) + 1
    this.#cluster = cluster
    this.#open = open
    this.#count = count
    this.#lost = turned.slice(0, majority)
    this.#survivors = turned.slice(majority)
  }

  /** Carries the loss out, and returns the salvaged backup. Healing starts the nodes that are still down. */
  run(): Backup {
    const { network, plan, alarms } = this.#cluster
    const { loss, lagMs } = plan.backup!
    this.#cluster.trace('phase', { name: 'a majority is lost' })
    for (const { name } of this.#survivors) network.cut(name, this.#lost[0]!.name)
    this.#wait(lagMs)
    const isSequential = loss === losses.sequential && this.#loseMinority()
    for (const node of this.#lost) node.leave()
    this.#wait(aloneMs)
    for (const node of this.#survivors) node.leave()
    const directory = this.#open()
    const results = this.#survivors.map(({ disk }) =>
      this.#salvage({ ...directory, data: { disk: disk.process(), folder: dataFolder } }),
    )
    const result = results.at(-1)!
    if (results.some(({ journal }) => journal.point)) this.#count('salvages that used a point')
    alarms.push(...this.#checkKept(result, isSequential))
    this.#count(isSequential ? 'sequential losses' : 'simultaneous losses')
    for (const node of this.#lost) {
      node.callBack()
      node.start()
    }
    this.#wait(returnedMs)
    return result.backup
  }

  /** Loses all nodes but a bare majority. Returns whether the survivors catch up, and so take part in every commit. */
  #loseMinority(): boolean {
    for (const node of this.#lost.slice(0, -1)) node.leave()
    const isCaughtUp = (): boolean =>
      [...this.#cluster.witness(BackupWitness).history.logs].every(([shard, log]) => {
        const last = log.get(Math.max(...log.keys()))!
        return !this.#hasReplica(shard) || this.#isOnSurvivor(shard, last)
      })
    for (let waitedMs = 0; waitedMs < catchUpMs; waitedMs += inFlightMs) {
      this.#wait(inFlightMs)
      if (!isCaughtUp()) continue
      this.#wait(inFlightMs)
      return true
    }
    return false
  }

  /** Salvages a node as an operator would, who adds `--partial` if the command asks for it. */
  #salvage(options: SalvageOptions): SalvageResult {
    try {
      return salvageNode(options)
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'QUORATE_BACKUP_INCOMPLETE')
        throw error
      this.#count('partial recoveries')
      return salvageNode({ ...options, partial: true })
    }
  }

  /**
   * Checks that the backup has every committed entry that a survivor has synced, or all after a sequential loss. A log
   * may end at an entry that no survivor has, but if they have later entries, the report must call that log partial.
   */
  #checkKept({ backup, report }: SalvageResult, isSequential: boolean): string[] {
    const { history } = this.#cluster.witness(BackupWitness)
    return backup.manifest.shards.flatMap((log) => {
      const shard = shardKey(log.shard)
      const isWhole = isSequential && this.#hasReplica(shard)
      const lost = [...(history.logs.get(shard)?.values() ?? [])].filter(
        ({ index }) => index > log.end.index,
      )
      const reported =
        report.partitions.find(
          ({ topic, partition }) => topic === log.topic && partition === log.shard.partition,
        ) ?? report.metadata
      // A node that was catching up from a snapshot may lack the copies of held or compacted records. Its log is then
      // unusable, so its entries may be lost.
      const lacksCopies = reported.reason?.includes('lacks the copies') === true
      const isDue = ({ index }: EntryFacts): boolean =>
        !lacksCopies && (reported.state !== 'partial' || index === log.end.index + 1)
      if (lacksCopies) this.#count('logs that lacked copies')
      const wrong = lost.find(
        (entry) => isWhole || (isDue(entry) && this.#isOnSurvivor(shard, entry)),
      )
      const isMetadataLost = shard === metadataKey && log.end.index < history.metadataIndex
      if (lost.length > 0) this.#count('logs that lost entries')
      if (wrong === undefined && !(isWhole && isMetadataLost)) return []
      return `the recovery loses the committed entry ${log.end.index + 1} of ${shardName(log)}`
    })
  }

  #hasReplica(shard: ShardKey): boolean {
    return this.#survivors.some(
      ({ name }) => this.#cluster.ledger.on(name).replicas(shard).size > 0,
    )
  }

  #isOnSurvivor(shard: ShardKey, { index, chain }: EntryFacts): boolean {
    return this.#survivors.some(({ name }) =>
      this.#cluster.ledger.on(name).holds(shard, index, chain),
    )
  }

  #wait(ms: number): void {
    this.#cluster.waitUntil(() => false, ms)
  }
}
