// Writes the two certificate files of a cluster: `ca.pem` beside the cluster plan, for clients, and `tls.pem` in a
// node's data directory. Both are replaced atomically, because a running program may read them at any time.

import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { isIP } from 'node:net'
import { dirname, join } from 'node:path'
import { domainToASCII } from 'node:url'
import { certificatePath } from '@quorate/node/storage/folder/layout'
import { authorityPem, type ClusterPlan } from '@quorate/node/storage/folder/plan'
import { parseAddress } from '@quorate/node/text/address'
import { QuorateError } from '@quorate/protocol'
import { type PemContent, readPem } from '@quorate/protocol/private'
import { isAuthorityOf, newNodeCertificate } from './authority.ts'
import { UsageError } from './errors.ts'
import { folderError } from './folder-error.ts'
import { replaceFile } from './replace-file.ts'

const loopbackHosts = ['localhost', '127.0.0.1', '::1']

/** Returns the path of `ca.pem` for a plan file. Throws if a file is there that this cluster has not written. */
export function authorityPath(planFile: string, clusterId: string): string {
  const path = join(dirname(planFile), 'ca.pem')
  if (!existsSync(path)) return path
  const { certificates, problems } = readCertificateFile(path)
  const isOwn =
    certificates.length > 0 && certificates.every((each) => isAuthorityOf(each, clusterId))
  // A damaged certificate may be somebody else's, so a file with one is not replaced.
  const damage = problems.find(({ isDamage }) => isDamage)
  if (isOwn && damage === undefined) return path
  const why = isOwn
    ? damage?.why
    : `exists and does not belong to this cluster${damage ? ` (it ${damage.why})` : ''}`
  const detail = `${path} ${why}; move it away, or keep the plan in a directory of its own`
  throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}

/** Writes `ca.pem` beside the plan file, and returns its path. The plan must have an authority. */
export function writeAuthorityFile(planFile: string, plan: ClusterPlan): string {
  const text = authorityPem(plan)
  if (text === undefined) throw new Error('the cluster plan has no authority')
  const path = authorityPath(planFile, plan.clusterId)
  try {
    replaceFile(path, text, { mode: 0o644 })
  } catch (error) {
    throw folderError(error, path)
  }
  return path
}

/**
 * Returns the text of a new `tls.pem`, which names all hosts of the plan, `otherHosts` and loopback. The plan must
 * have an authority.
 */
export function nodeCertificateOf(
  { authority, nodes, joined = [], left = [] }: ClusterPlan,
  nodeId: string,
  otherHosts: readonly string[] = [],
): Promise<string> {
  if (authority === undefined) throw new Error('the cluster plan has no authority')
  const members = new Map([...nodes, ...joined].map(({ id, address }) => [id, address]))
  const planned = [...members].flatMap(([id, address]) =>
    left.includes(id) ? [] : (certifiable(parseAddress(address).host) ?? []),
  )
  const hosts = new Set([...planned, ...otherHosts, ...loopbackHosts])
  return newNodeCertificate(authority, nodeId, [...hosts])
}

/** Writes `tls.pem`, and returns its path. The file gets the directory's owner, so that the node can read it. */
export function writeNodeCertificate(folder: string, text: string): string {
  const path = certificatePath(folder)
  try {
    replaceFile(path, text, { mode: 0o600, owner: statSync(folder) })
  } catch (error) {
    throw folderError(error, `--data ${folder}`)
  }
  return path
}

/** Parses the values of `--tls-name`, each of which may be a list that is separated by commas. */
export function tlsNames(given: readonly string[] = []): string[] {
  return given
    .flatMap((list) => list.split(','))
    .map((name) => {
      const host = certifiable(name.trim().replace(/^\[(.*)\]$/, '$1'))
      if (host !== undefined) return host
      const expected = 'a host name or an IP address, without a scheme or a port'
      throw new UsageError(`--tls-name takes ${expected}, not ${JSON.stringify(name)}`)
    })
}

/**
 * Returns the hosts that the directory's current certificate names, if the plan's authority has signed it. Any other
 * certificate is ignored, because whoever can write the file could otherwise have any name signed.
 */
export function certifiedHosts(folder: string, { authority }: ClusterPlan): string[] {
  const current = certificatesIn(certificatePath(folder)).find(({ ca }) => !ca)
  const signers = parseCertificates(authority?.certificates.join('') ?? '')
  return current !== undefined && signers.some(({ publicKey }) => current.verify(publicKey))
    ? hostsOf(current)
    : []
}

export function hostsOf({ subjectAltName = '' }: X509Certificate): string[] {
  return subjectAltName
    .split(', ')
    .flatMap((entry) => certifiable(entry.replace(/^(?:DNS|IP Address):/, '')) ?? [])
}

/** Returns a host in the form in which a certificate names it, or undefined if no certificate can. */
function certifiable(host: string): string | undefined {
  if (isIP(host) === 4) return host
  if (isIP(host) === 6) return new URL(`http://[${host.split('%')[0]}]`).hostname.slice(1, -1)
  // The conversion would silently drop a path or decode an escape.
  const name = /[/\\?#%]/.test(host) ? '' : domainToASCII(host.replace(/\.$/, ''))
  const isName = /^(?:\*\.)?[\w-]{1,63}(?:\.[\w-]{1,63})*$/.test(name) && name.length <= 253
  return isName && isIP(name) === 0 ? name : undefined
}

/** Returns the certificates in a file, or none if it is missing. Prints a warning for each part that it cannot read. */
export function certificatesIn(path: string): readonly X509Certificate[] {
  return existsSync(path) ? withWarnings(path, readCertificateFile(path)) : []
}

/** Returns the certificates of a cluster plan's authority, which `text` holds. Prints a warning for a damaged one. */
export function parseCertificates(text: string): readonly X509Certificate[] {
  return text === '' ? [] : withWarnings("the plan's authority", readPem(text, X509Certificate))
}

type Found = Pick<PemContent<X509Certificate>, 'certificates' | 'problems'>

function readCertificateFile(path: string): Found {
  let why = 'is not a regular file'
  try {
    if (statSync(path).isFile()) return readPem(readFileSync(path), X509Certificate)
  } catch (error) {
    why = `cannot be read (${(error as NodeJS.ErrnoException).code})`
  }
  return { certificates: [], problems: [{ why, isDamage: true }] }
}

function withWarnings(name: string, { certificates, problems }: Found): Found['certificates'] {
  for (const { why } of problems) process.stderr.write(`warning: ${name} ${why}\n`)
  return certificates
}
