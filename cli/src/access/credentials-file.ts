// Writes the credentials file of `--out`. The file is on disk before the cluster is asked, so that no user is left
// with a secret that nobody has. It never replaces another file.

import { lstatSync, rmSync } from 'node:fs'
import type { Client } from '@quorate/client'
import { QuorateError } from '@quorate/protocol'
import { type CredentialsFile, callOperation } from '@quorate/protocol/private'
import { createSecretFile } from '../common/create-file.ts'
import { GuidedError } from '../common/errors.ts'
import { folderError } from '../common/folder-error.ts'
import { jsonText } from '../common/output.ts'
import {
  type Target,
  type TargetOptions,
  trustAdvice,
  unknownAuthority,
  withoutCredentials,
} from '../common/target.ts'
import { printable } from '../common/text.ts'

const trialLoginMs = 3_000
const membersMs = 3_000

/** Refuses an existing file before the command asks for a password or connects. */
export function checkOut(file: string | undefined): void {
  if (file === undefined) return
  try {
    if (lstatSync(file, { throwIfNoEntry: false }) === undefined) return
  } catch (error) {
    throw folderError(error, `--out ${file}`)
  }
  const detail = `--out ${file} already exists, and a credentials file is never overwritten`
  throw new GuidedError(new QuorateError('QUORATE_INVALID_ARGUMENT', detail), {
    next: 'choose another file for --out',
  })
}

/**
 * Returns the addresses for a new file. If the command has taken `servers` from its login, and some of them are no longer
 * those of nodes, it returns the nodes' current addresses instead. It keeps a list that names no node at all, because
 * that list leads through a load balancer or a tunnel.
 */
export async function currentServers(
  { admin }: Pick<Client, 'admin'>,
  { servers, source, via }: Pick<Target, 'servers' | 'source' | 'via'>,
  { isServerDefault }: Pick<TargetOptions, 'isServerDefault'>,
): Promise<string> {
  if (!isServerDefault || source === undefined || via !== undefined) return servers
  const known = servers.split(',').map((url) => url.trim().replace(/^\w+:\/\//, ''))
  if (known.length < 2) return servers
  // If this request fails, the one that stores the credential reports the cause.
  const reply = await callOperation(admin, { verb: 'members' }, { timeout: membersMs }).catch(
    () => undefined,
  )
  const current = reply?.members.map(({ address }) => address) ?? []
  const stale = known.filter((address) => !current.includes(address))
  if (stale.length === 0 || stale.length === known.length) return servers
  const scheme = /^\s*(\w+:\/\/)/.exec(servers)?.[1] ?? ''
  return current.map((address) => `${scheme}${address}`).join(',')
}

/** Returns the content of a file with which `user` reaches the same nodes as the command does. */
export function credentialsFor(
  { servers, ca, clusterId, via }: Pick<Target, 'servers' | 'ca' | 'clusterId' | 'via'>,
  user: string,
  secret: Pick<CredentialsFile, 'password' | 'token'>,
): CredentialsFile {
  const urls = withoutCredentials(servers)
    .split(',')
    .map((address) => address.trim())
    .filter((address) => address !== '')
    .map((address) => {
      const scheme = ca !== undefined || /^tls:/i.test(address) ? 'tls' : 'nats'
      return `${scheme}://${address.replace(/^\w+:\/\//, '')}`
    })
  // Without a fabric, the id may have been copied from a file that was written before a restore.
  const cluster = via !== undefined && clusterId !== undefined && { clusterId }
  return { servers: urls, ...cluster, user, ...secret, ...(ca !== undefined && { ca }) }
}

export function writeCredentialsFile(file: string, content: CredentialsFile): void {
  try {
    createSecretFile(file, jsonText(content))
  } catch (error) {
    throw folderError(error, `--out ${file}`)
  }
}

/**
 * Writes the file, if there is one, and then sends the request that stores the credential. The file is removed
 * again only if the request certainly had no effect. `check` is the command that shows whether it had.
 */
export async function withCredentialsFile<Result>(
  file: string | undefined,
  content: CredentialsFile,
  check: string,
  request: () => Promise<Result>,
): Promise<Result> {
  if (file !== undefined) writeCredentialsFile(file, content)
  try {
    return await request()
  } catch (error) {
    if (error instanceof QuorateError && ['not-applied', 'none'].includes(error.outcome)) {
      if (file !== undefined) rmSync(file, { force: true })
      throw error
    }
    const step =
      file === undefined
        ? `if ${check} shows the new credential, replace it with quorate user rotate, because a generated secret cannot be shown later`
        : `${file} was kept, because the change may have taken effect; if ${check} does not show the new credential, remove the file and run this command again`
    throw new GuidedError(error, { later: [step] })
  }
}

/**
 * Logs in with a new file once, and returns a warning if the file does not accept the nodes' certificates. The command
 * has not noticed that if it has logged in with the cluster secret, because that login verifies no certificate.
 */
export async function certificateWarning(
  file: string,
  { servers = [] }: CredentialsFile,
  { via }: Target,
): Promise<string> {
  const { connect } = await import('@quorate/client')
  try {
    const signal = AbortSignal.timeout(trialLoginMs)
    await (await connect(servers.join(','), { ...via, credentials: file, signal })).close()
    return ''
  } catch (error) {
    const { message } = error as Error
    if (unknownAuthority.test(message)) {
      return `warning: ${file} does not work yet, because it does not trust the nodes' certificates\nnext: ${trustAdvice(file)}\n`
    }
    // The user exists and the file is right, so other failures are no reason to fail or to warn.
    if (!message.includes("the node's certificate")) return ''
    return `warning: ${file} does not work yet: ${printable(message)}\n`
  }
}
