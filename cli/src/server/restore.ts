// The parts of `quorate server format` that restore a backup: they choose the backup for a new cluster plan, tell the
// operator what the restore means, and copy a node's replicas. server.ts loads this file only for `--backup`.
import { isBucketUrl } from '@quorate/backup/bucket/bucket-url'
import { type BackupFolder, openBackup } from '@quorate/backup/files/reader'
import { reportIn } from '@quorate/backup/replay/report'
import { restoreNode } from '@quorate/backup/restore/restore-node'
import { planRestore, type RestoreSummary } from '@quorate/backup/restore/restore-plan'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import type { ClusterPlan } from '@quorate/node/storage/folder/plan'
import { counted, roughDurationText } from '@quorate/node/text/units'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { withBackupFolder } from '../backup/folder.ts'
import { ageText, type PointFlags, pointChoiceOf, withScratch } from '../backup/point.ts'
import { progressBar } from '../backup/progress.ts'
import { reportLines } from '../backup/report-text.ts'
import { confirmByName } from '../common/confirm.ts'
import { GuidedError } from '../common/errors.ts'
import { printable } from '../common/text.ts'

export interface BackupChoice extends PointFlags {
  readonly backup: string
  readonly yes?: boolean | undefined
}

export interface PlannedRestore {
  readonly plan: ClusterPlan
  /** The lines to print once the plan is written. */
  readonly report: string
  readonly hasUsers: boolean
}

/** Makes a new cluster plan restore the chosen backup. For a salvaged one, it shows the report and asks first. */
export function withBackup(fresh: ClusterPlan, choice: BackupChoice): Promise<PlannedRestore> {
  return withBackupFolder(choice.backup, (from) => planFrom(from, fresh, choice))
}

async function planFrom(
  from: BackupFolder,
  fresh: ClusterPlan,
  { yes = false, ...flags }: BackupChoice,
): Promise<PlannedRestore> {
  const bar = progressBar()
  const request = {
    backupFolder: from.folder,
    ...pointChoiceOf(flags),
    progress: (done: number, total: number) => bar.show('reading the journal', done, total),
    nowMs: Date.now(),
    allowsDisagreement: yes,
  }
  const { plan, summary } = await withScratch(from, (scratch) =>
    planRestore(from.disk, fresh, { ...request, scratch }),
  ).finally(() => bar.clear())
  if (summary.isSalvaged && !yes) {
    const { manifest } = openBackup(from, summary.backupId)
    const report = reportIn(manifest)
    if (report !== undefined)
      process.stderr.write(`${reportLines(report).map(printable).join('\n')}\n\n`)
    const question = `Backup ${summary.backupId} was salvaged, so ${salvagedMeans}. Restore it?`
    await confirmByName(
      question,
      'restore',
      `backup ${summary.backupId} is salvaged, and no plan was written`,
    )
  }
  return { plan, report: restoreReport(plan, summary), hasUsers: summary.users.length > 0 }
}

const salvagedMeans =
  'it may lack acknowledged records, and transactions may be incomplete or repeated (quorate backup verify lists them)'

/** Only a restore can create a cluster of this size. Unlike a single node, it looks fault-tolerant but is not. */
const twoNodesWarning =
  '! a cluster of 2 nodes cannot survive the failure of a node; write a plan with 3 nodes, or add a third later with quorate cluster add-node'

/** More lines about topics with fewer replicas would hide the time of the restore point. */
const reducedLinesMax = 2

function restoreReport(plan: ClusterPlan, summary: RestoreSummary): string {
  const { backupId, oldClusterId, cutTimeMs, pointTimeMs, topics, users, reduced } = summary
  const time = new Date(pointTimeMs ?? cutTimeMs).toISOString()
  const contents = `${counted(topics, 'topic')} of cluster ${oldClusterId}`
  return [
    pointTimeMs === undefined
      ? `the plan restores backup ${backupId}: ${contents}, as of ${time}`
      : `the plan restores a restore point after backup ${backupId}: ${contents}, as of ${time}`,
    `! that was ${ageText(Date.parse(time))} ago, and the new cluster will lack everything after it`,
    ...(summary.isSalvaged ? [`! the backup was salvaged, so ${salvagedMeans}`] : []),
    ...(summary.disagreement === undefined ? [] : [`! ${printable(summary.disagreement)}`]),
    ...(plan.nodes.length === 2 ? [twoNodesWarning] : []),
    ...reduced
      .slice(0, reducedLinesMax)
      .map(
        ({ topic, replicas }) =>
          `! ${printable(topic)} had ${replicas} replicas and gets ${plan.nodes.length}; after adding nodes, run quorate cluster rebalance to get them back`,
      ),
    ...(reduced.length > reducedLinesMax
      ? [`! in all, ${reduced.length} topics get fewer replicas`]
      : []),
    ...(users.length === 0
      ? []
      : [
          `restored users: ${users.map(printable).join(', ')}`,
          '! users and credentials that were removed after the backup are valid again; remove them again',
        ]),
    ...securityNotes(plan, summary),
    `! if the new cluster replaces cluster ${oldClusterId}, disable all the old nodes before you start the new ones, because a majority of them could still serve old clients`,
    '! write a new plan for each restore, because two clusters from one plan would give out the same offsets',
    '! restart the applications that will use the new cluster, because a running client refuses it',
    '! for a rehearsal or a temporary node, leave the old cluster, its clients and their credentials files unchanged',
  ]
    .map((line) => `${line}\n`)
    .join('')
}

function securityNotes({ authority }: ClusterPlan, { wasLocked }: RestoreSummary): string[] {
  if (authority === undefined) {
    const withoutTls =
      '! the new cluster is locked like the old one, but has no certificates; for TLS, write the plan with --secure, or start the nodes with --tls-cert'
    return wasLocked ? [withoutTls] : []
  }
  return [
    wasLocked
      ? '! the new cluster has a new certificate authority, so give clients the new ca.pem'
      : '! the old cluster was not locked, but the new one is, so clients need a login and the new ca.pem',
  ]
}

/** The usual advice for these errors is to choose another backup or directory, but the plan has fixed the backup. */
const unusableBackup: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_BACKUP_NOT_FOUND',
  'QUORATE_BACKUP_DAMAGED',
  'QUORATE_BACKUP_FOREIGN',
])

/** A plan that is older than this when a node is formatted may be left over from a rehearsal. */
const freshPlanMs = 3_600_000

function warnOfOldPlan({ restore }: ClusterPlan): void {
  const ageMs = Date.now() - (restore?.timeMs ?? Infinity)
  if (ageMs <= freshPlanMs) return
  process.stderr.write(
    `warning: this plan was written ${roughDurationText(ageMs)} ago. If another cluster has run from it, such as a rehearsal, write a new plan and format every node again, ` +
      'because two clusters from one plan give the same offsets to different records\n',
  )
}

/** Formats a founding node's data directory from the backup that the plan names. */
export async function formatFromBackup(
  plan: ClusterPlan,
  node: string,
  data: string,
  backup: string,
): Promise<void> {
  warnOfOldPlan(plan)
  const bar = progressBar()
  const progress = (doneBytes: number, totalBytes: number): void =>
    bar.show('restoring', doneBytes, totalBytes)
  try {
    await withBackupFolder(backup, (from) =>
      restoreNode(createNodeDisk(), plan, node, data, { ...from, progress }),
    )
  } catch (error) {
    if (!(error instanceof QuorateError) || !unusableBackup.has(error.code)) throw error
    const fix = isBucketUrl(backup)
      ? 'give the same --backup as when the plan was written'
      : `check --backup, or copy backup ${plan.restore?.backupId} to this machine again`
    const next = `${fix}; to restore another backup, write a new plan and format every node from it`
    throw new GuidedError(error, { next })
  } finally {
    bar.clear()
  }
}
