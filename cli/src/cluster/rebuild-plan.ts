// `quorate cluster rebuild-plan` writes a new cluster plan file from the data directory of one node. The directory has
// everything but the private key of the certificate authority. It is only read, and not locked, so its node may run.

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readAgesSync } from '@quorate/node/storage/folder/age-file'
import { type Identity, readIdentitySync } from '@quorate/node/storage/folder/identity'
import { certificatePath } from '@quorate/node/storage/folder/layout'
import { type ClusterPlan, membersOfPlan } from '@quorate/node/storage/folder/plan'
import { readSecretsSync } from '@quorate/node/storage/folder/secret'
import { type ClusterMember, type ErrorCode, QuorateError } from '@quorate/protocol'
import { callOperation, shellWord } from '@quorate/protocol/private'
import { isAuthorityOf } from '../common/authority.ts'
import { authorityPath, certificatesIn } from '../common/certificate-files.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { createSecretFile } from '../common/create-file.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { folderError } from '../common/folder-error.ts'
import { jsonText, printResult } from '../common/output.ts'
import { withMembers } from '../common/plan-file.ts'
import { replaceFile } from '../common/replace-file.ts'

export function addRebuildPlan(cluster: CliCommand): void {
  const command = cluster
    .command('rebuild-plan <file>')
    .clientOptions()
    .description("write a new cluster plan file from a node's data directory, if the plan is lost")
    .example('quorate cluster rebuild-plan plan.json --data /var/lib/quorate/n1')
    .action(runRebuildPlan)
  for (const option of command.options) {
    if (option.long === '--credentials') option.hideHelp()
    if (option.long !== '--data') continue
    option.hideHelp(false).description =
      'the data directory of a node, which may be running; its secret logs in, so --credentials and --plan do not apply'
  }
}

export async function runRebuildPlan(file: string, options: ClientOptions): Promise<void> {
  if (options.data === undefined)
    throw new UsageError("give a node's data directory with --data DIR")
  if (existsSync(file)) throw planExists(file)
  const folder = resolve(options.data)
  const { identity, secrets } = readNode(folder)
  const { clusterId } = identity
  const authorities = certificatesIn(certificatePath(folder))
    .filter((each) => isAuthorityOf(each, clusterId))
    .map(String)
  // Check for another cluster's ca.pem before anything is written.
  const caPath = authorities.length > 0 ? authorityPath(file, clusterId) : undefined
  const reported = await reportedMembers(identity, options)
  const members = reported ?? (await storedMembers(folder, identity))
  const formatted: ClusterPlan = { ...identity.plan, ...secrets }
  const plan =
    members === undefined
      ? formatted
      : withAddresses(
          withMembers(formatted, members),
          members,
          unrestoredNodes(folder, identity, members),
        )
  try {
    if (caPath !== undefined) addAuthorities(caPath, authorities)
    createSecretFile(file, jsonText(plan))
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'EEXIST') throw planExists(file)
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot write the plan ${file}`, { cause })
  }
  const nodes = membersOfPlan(plan).nodes.map(({ nodeId }) => nodeId)
  const text = `wrote the cluster plan for ${nodes.join(', ')} to ${file}; keep it private, because it holds the cluster secret`
  const membersFrom = reported === undefined ? 'data' : 'cluster'
  printResult(options.output, { clusterId, nodes: nodes.join(' '), membersFrom }, text)
  process.stderr.write(nextSteps(file, plan, caPath))
}

/**
 * Gives the founding nodes their current addresses. A node that is formatted from the result begins its metadata with
 * these addresses, and reaches the same state as the others, because the log records every change of an address.
 */
function withAddresses(
  plan: ClusterPlan,
  members: readonly ClusterMember[],
  unrestored: readonly string[],
): ClusterPlan {
  const nodes = plan.nodes.map((node) => {
    const address = members.find(
      ({ incarnation, id }) => id === node.id && incarnation === node.incarnation,
    )?.address
    return { ...node, address: address || node.address }
  })
  const hasMoved = nodes.some(({ address }, at) => address !== plan.nodes[at]?.address)
  if (!hasMoved || unrestored.length === 0) return { ...plan, nodes }
  process.stderr.write(
    `warning: the plan keeps the addresses from the restore, because ${unrestored.join(', ')} may still have to be formatted from the backup; rebuild the plan again when all nodes have run\n`,
  )
  return plan
}

/**
 * Returns the founding nodes of a restored cluster that this node has never seen running. They can be formatted only
 * with the original addresses, which are part of the checksum in the plan's `restore`.
 */
function unrestoredNodes(
  folder: string,
  { nodeId, plan }: Identity,
  members: readonly ClusterMember[],
): string[] {
  if (plan.restore === undefined) return []
  const seen = [nodeId, ...readAgesSync(createNodeDisk(), folder).peers.map((peer) => peer.nodeId)]
  return members.flatMap(({ id, sinceIndex }) => (sinceIndex > 0 || seen.includes(id) ? [] : [id]))
}

function planExists(file: string): GuidedError {
  return new GuidedError(new QuorateError('QUORATE_DATA_EXISTS', `the plan ${file}`), {
    next: 'give the name of a new file; this command never overwrites a plan',
  })
}

interface StoredNode {
  readonly identity: Identity
  readonly secrets: Pick<ClusterPlan, 'secret' | 'nextSecret'>
}

function readNode(folder: string): StoredNode {
  try {
    const disk = createNodeDisk()
    const identity = readIdentitySync(disk, folder)
    // During a rotation the plan gets both secrets, because the other nodes may be a round ahead or behind.
    const { secret, next } = readSecretsSync(disk, folder, 'read').secrets
    return { identity, secrets: { secret, ...(next && { nextSecret: next.secret }) } }
  } catch (error) {
    const next = 'give the data directory of one node of the cluster, such as /var/lib/quorate/n1'
    throw new GuidedError(folderError(error, `--data ${folder}`), { next })
  }
}

const noQuorum = 'the cluster has no quorum'
/**
 * The errors after which the data directory is used instead, with the reason for each. A refused login is not among
 * them: the directory's secret is then out of date, and a plan with it would be useless.
 */
const fallbacks: Partial<Record<ErrorCode, string>> = {
  QUORATE_CONNECTION_FAILED: 'no node answers',
  QUORATE_TIMEOUT: 'the cluster did not answer in time',
  QUORATE_NOT_LEADER: noQuorum,
  QUORATE_NO_LEADER: noQuorum,
  QUORATE_NO_QUORUM: noQuorum,
  QUORATE_UNKNOWN_SUBJECT: 'the node that answered runs an older version',
}

/** Asks the cluster for its current members. If it cannot tell, this prints a warning and returns undefined. */
async function reportedMembers(
  { clusterId, nodeId }: Identity,
  options: ClientOptions,
): Promise<readonly ClusterMember[] | undefined> {
  try {
    const reply = await withClient(options, ({ admin }) =>
      callOperation(admin, { verb: 'members' }),
    )
    if (reply.clusterId === clusterId) return reply.members
    const detail = `${options.data} belongs to cluster ${clusterId}, but a node that answered is in cluster ${reply.clusterId}`
    throw new QuorateError('QUORATE_WRONG_CLUSTER', detail)
  } catch (thrown) {
    let error = thrown
    while (error instanceof GuidedError) error = error.cause
    const reason = error instanceof QuorateError ? fallbacks[error.code] : undefined
    if (reason === undefined) throw thrown
    process.stderr.write(
      `warning: ${reason}, so the plan lists the nodes that ${nodeId} last knew; if nodes were added, removed, replaced or moved since then, rebuild the plan again when the cluster is up\n`,
    )
    return undefined
  }
}

/**
 * Returns the members according to the node's own copy of the metadata log. Returns undefined if the plan from which
 * the node was formatted is newer, as it is until an added node has caught up.
 */
async function storedMembers(
  folder: string,
  { plan }: Identity,
): Promise<readonly ClusterMember[] | undefined> {
  const { dumpStorage } = await import('@quorate/node/storage/offline/dump')
  const { storedMetadata } = await import('../common/stored-metadata.ts')
  try {
    const machine = storedMetadata(dumpStorage(createNodeDisk(), folder).groups, plan)
    return machine.applied.index < membersOfPlan(plan).index ? undefined : machine.members()
  } catch (error) {
    const next =
      "if this node is running, stop it first; otherwise use another node's data directory"
    throw new GuidedError(folderError(error, `--data ${folder}`), { next })
  }
}

/** Adds certificates to `ca.pem`, where `cert authority --new` finds the authorities that clients must keep trusting. */
function addAuthorities(path: string, certificates: readonly string[]): void {
  const known = certificatesIn(path).map(String)
  const missing = certificates.filter((each) => !known.includes(each))
  if (missing.length > 0) replaceFile(path, [...known, ...missing].join(''), { mode: 0o644 })
}

function nextSteps(file: string, { nextSecret }: ClusterPlan, caPath: string | undefined): string {
  const plan = `--plan ${shellWord(file)}`
  const rotation = `next: finish the interrupted rotation of the cluster secret before you format a node: quorate cluster rotate-secret ${plan}\n`
  const authority =
    `the key of the certificate authority cannot be recovered, unless you still have the old plan; the nodes' certificates keep working, and ${caPath} verifies them\n` +
    `next: without the old plan, create a successor before you format a node or renew a certificate: quorate cert authority ${plan} --new\n`
  return (nextSecret === undefined ? '' : rotation) + (caPath === undefined ? '' : authority)
}
