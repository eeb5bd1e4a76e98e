// `quorate cert` creates and replaces the certificates of a cluster. It works on files only, and needs no running node.
// An authority is replaced in steps, so that clients trust each node's certificate at all times: `--new` adds a
// successor, `trust` gives it to clients, `issue` gives each node a certificate from it, and `--finish` drops the old one.

import { X509Certificate } from 'node:crypto'
import { resolve } from 'node:path'
import { commonName } from '@quorate/node/mesh/key-pair.io'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readIdentitySync } from '@quorate/node/storage/folder/identity'
import { certificatePath } from '@quorate/node/storage/folder/layout'
import { type Authority, authoritiesMax, type ClusterPlan } from '@quorate/node/storage/folder/plan'
import { acceptedSecretsSync } from '@quorate/node/storage/folder/secret'
import { QuorateError } from '@quorate/protocol'
import { shellWord } from '@quorate/protocol/private'
import { isAuthorityOf, newAuthority, nodeLifetimeMs } from '../common/authority.ts'
import {
  authorityPath,
  certificatesIn,
  certifiedHosts,
  hostsOf,
  nodeCertificateOf,
  parseCertificates,
  tlsNames,
  writeAuthorityFile,
  writeNodeCertificate,
} from '../common/certificate-files.ts'
import { type CliCommand, collect } from '../common/command.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { folderError } from '../common/folder-error.ts'
import { readPlanFile, requiredPlanFile, writePlanFile } from '../common/plan-file.ts'
import { withPlanLock } from '../common/plan-lock.ts'
import { runTrust } from './trust.ts'

interface AuthorityOptions {
  readonly plan?: string
  readonly new?: boolean
  readonly finish?: boolean
}

interface IssueOptions {
  readonly plan?: string
  readonly data?: string
  readonly tlsName?: readonly string[]
}

export function define(cert: CliCommand): void {
  cert.example('quorate cert issue --plan plan.json --data /var/lib/quorate/n1')
  cert
    .command('authority')
    .description(
      'add a certificate authority to the cluster plan if it has none, and write ca.pem beside the plan',
    )
    .option('--plan <file>', 'the cluster plan file, which this command updates')
    .option('--new', 'add a successor, which signs from now on; ca.pem then holds both')
    .option('--finish', 'drop the older authorities, once every node has a new certificate')
    .example('quorate cert authority --plan plan.json')
    .action(runAuthority)
  cert
    .command('issue')
    .description(
      "write a new key and certificate to tls.pem in a node's data directory; the node may be running",
    )
    .option('--plan <file>', 'the cluster plan file, whose authority signs the certificate')
    .option('--data <dir>', "the node's data directory")
    .option(
      '--tls-name <host>',
      "a host name or IP address to name besides the plan's hosts and loopback; can be repeated (default: those of the current certificate)",
      collect,
    )
    .example('quorate cert issue --plan plan.json --data /var/lib/quorate/n1')
    .action(runIssue)
  cert
    .command('trust')
    .argument(
      '<ca-file>',
      "the authority's certificates in PEM format: ca.pem, or those of your own authority",
    )
    .argument(
      '<credentials-file...>',
      'the files to change; their passwords and tokens stay the same',
    )
    .description('replace the authorities that credentials files trust')
    .example('quorate cert trust ca.pem ada.json shop.json')
    .action(runTrust)
}

export async function runAuthority(options: AuthorityOptions): Promise<void> {
  const file = requiredPlanFile(options)
  if (options.new && options.finish) throw new UsageError('give either --new or --finish')
  await withPlanLock(file, async () => {
    const plan = readPlanFile(file)
    const path = authorityPath(file, plan.clusterId)
    const { authority, report } = await changedAuthority(plan, options, file, path)
    if (authority !== plan.authority) writePlanFile(file, { ...plan, authority })
    writeAuthorityFile(file, { ...plan, authority })
    process.stderr.write(`${report.join('\n')}\n`)
  })
}

/** Returns the authority that the plan should have, and the lines that tell the user what to do next. */
async function changedAuthority(
  plan: ClusterPlan,
  options: AuthorityOptions,
  file: string,
  path: string,
): Promise<{ authority: Authority; report: readonly string[] }> {
  const issue = `quorate cert issue --plan ${shellWord(file)} --data DIR`
  const finish = `quorate cert authority --plan ${shellWord(file)} --finish`
  const handOut = [
    `next, for every credentials file, including your own: quorate cert trust ${shellWord(path)} FILE...`,
    `also give ${path} to every client that has no credentials file`,
  ]
  if (options.finish) {
    const { certificates: all, key } = authorityOf(plan, file)
    const report = [
      `${path} now holds only the newest authority, ${newestName(all)}`,
      `first, if quorate cluster status shows another issuer for a node, run this on its machine: ${issue}`,
      ...handOut,
      'until then, a client still trusts the older authorities',
    ]
    return { authority: { certificates: all.slice(-1), key }, report }
  }
  // A plan can lack the authority that clients trust: it may be an old copy, or an older version has rewritten it.
  const certificates = plan.authority?.certificates ?? certificatesIn(path).map(String)
  if (options.new && certificates.length > 0) {
    if (certificates.length >= authoritiesMax) {
      const detail = `${file} already has ${authoritiesMax} authorities; drop the older ones with ${finish}`
      throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
    }
    const successor = await newAuthority(plan.clusterId)
    const report = [
      `added the authority ${newestName(successor.certificates)} to ${file}; ${path} now holds both the old and the new`,
      ...handOut,
      `then copy the changed ${file} to the machine of each node, and run there: ${issue}`,
      `last, when quorate cluster status shows the new issuer for every node: ${finish}`,
    ]
    const all = [...certificates, ...successor.certificates]
    return { authority: { certificates: all, key: successor.key }, report }
  }
  if (plan.authority === undefined && certificates.length > 0) {
    const detail = `${path} holds an authority of this cluster, but ${file} lacks its key; use a newer copy of the plan, or add a successor with --new`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  const report = [
    plan.authority === undefined
      ? `added a certificate authority to ${file}, and wrote its certificate to ${path}`
      : `${file} already has a certificate authority; wrote its certificate to ${path}`,
    `next: give ${path} to every client, because some switch to TLS as soon as a node offers it`,
    `then, on the machine of each node, with this plan: ${issue}`,
  ]
  return { authority: plan.authority ?? (await newAuthority(plan.clusterId)), report }
}

function newestName(certificates: readonly string[]): string {
  return `"${commonName(parseCertificates(certificates.join('')).at(-1)?.subject)}"`
}

export async function runIssue({ plan: file, data, tlsName }: IssueOptions): Promise<void> {
  if (file === undefined || data === undefined) throw new UsageError('give --plan and --data')
  const names = tlsNames(tlsName)
  const folder = resolve(data)
  const plan = readPlanFile(file)
  authorityOf(plan, file)
  const nodeId = nodeIn(folder, plan, file)
  checkCurrent(folder, plan, file)
  // A renewal keeps the names, because clients that use one of them could no longer connect.
  const otherHosts = tlsName === undefined ? certifiedHosts(folder, plan) : names
  const text = await nodeCertificateOf(plan, nodeId, otherHosts)
  process.stderr.write(
    `${certificateReport(writeNodeCertificate(folder, text), text)}` +
      'a running node uses it within 10 seconds, unless it was started with --tls-cert\n' +
      'next: check with quorate cluster status; if other nodes need a new certificate too, run this command on their machines\n',
  )
}

/** Returns the plan's authority. Throws if it has none. */
export function authorityOf({ authority }: ClusterPlan, file: string): Authority {
  if (authority !== undefined) return authority
  const detail = `${file} has no certificate authority; add one with quorate cert authority --plan ${shellWord(file)}`
  throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}

/** Describes a certificate that has just been written, in whole lines. */
export function certificateReport(path: string, text: string): string {
  const certificate = new X509Certificate(text)
  const { validFromDate, validToDate } = certificate
  const until = validToDate.toISOString().slice(0, 10)
  const isCutShort = validToDate.getTime() - validFromDate.getTime() < nodeLifetimeMs
  return (
    `wrote ${path} for ${hostsOf(certificate).join(', ')}; it is valid until ${until}\n` +
    (isCutShort ? 'the authority expires then; replace it with quorate cert authority --new\n' : '')
  )
}

/** Throws if the data directory shows that the plan is an old copy, whose authority clients may no longer trust. */
function checkCurrent(folder: string, plan: ClusterPlan, file: string): void {
  const outdated = (why: string) =>
    new GuidedError(
      new QuorateError('QUORATE_INVALID_ARGUMENT', `${file} is out of date: ${why}`),
      {
        next: 'copy the current plan to this machine, and run the command again',
      },
    )
  if (!secretsIn(folder).some((secret) => secret === plan.secret || secret === plan.nextSecret)) {
    throw outdated(`its cluster secret is not the one in ${folder}`)
  }
  const known = parseCertificates(plan.authority?.certificates.join('') ?? '')
  const path = certificatePath(folder)
  // An unknown authority that is older is fine: `--finish` has dropped it before this node got a new certificate.
  const isNewer = (signer: X509Certificate): boolean =>
    known.length > 0 && known.every(({ validFromDate }) => validFromDate < signer.validFromDate)
  if (certificatesIn(path).some((each) => isAuthorityOf(each, plan.clusterId) && isNewer(each))) {
    throw outdated(`${path} is from a newer authority than the plan has`)
  }
}

function secretsIn(folder: string): readonly string[] {
  try {
    return acceptedSecretsSync(createNodeDisk(), folder)
  } catch (error) {
    throw folderError(error, `--data ${folder}`)
  }
}

/** Returns the id of the node in a data directory. Throws if the node belongs to another cluster than the plan. */
function nodeIn(folder: string, plan: ClusterPlan, file: string): string {
  try {
    const { clusterId, nodeId } = readIdentitySync(createNodeDisk(), folder)
    if (clusterId === plan.clusterId) return nodeId
    const detail = `${file} is the plan of cluster ${plan.clusterId}, but ${folder} is in cluster ${clusterId}`
    throw new QuorateError('QUORATE_WRONG_CLUSTER', detail)
  } catch (error) {
    throw folderError(error, `--data ${folder}`)
  }
}
