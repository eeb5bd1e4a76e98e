// Checks the options of `connect` that concern logins and TLS, and supplies the settings of each connection
// attempt. It reads the credentials file again for each attempt, so that a program follows a rotation
// without a restart.
import { X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import {
  type CredentialsFile,
  type LoginCredentials,
  loginOf,
  readCredentials,
  readPem,
  type SecretLogin,
  secretLogin,
  whyNoCertificate,
} from '@quorate/protocol/private'
import { invalid, isGiven, isObject, text } from './common/arguments.ts'
import { refuseUnknown } from './common/options.ts'
import type { ServerList } from './common/servers.ts'
import { warn, warnOnce } from './common/warning.io.ts'
import { credentialLogin } from './host/login.io.ts'
import type { ClusterClues } from './meant-cluster.io.ts'
import type { LinkSecurity, TlsSettings } from './transport/handshake.ts'

type SecurityOptions = {
  readonly [Name in keyof LoginCredentials | 'credentials' | 'tls']?: unknown
}

interface Credentials {
  readonly file: CredentialsFile
  /** The decoded authorities of the file, if the client uses them. */
  readonly ca: readonly string[] | undefined
}

/** Throws QUORATE_INVALID_ARGUMENT if the options contradict each other, or the credentials file cannot be used. */
export function securityOf(
  servers: Pick<ServerList, 'isTls' | 'login'>,
  options: SecurityOptions,
): () => LinkSecurity & ClusterClues {
  const { credentials, tls } = options
  const settings = tlsSettings(tls)
  if (tls === false && servers.isTls)
    throw invalid('connect: tls is false, but a server has tls://')
  const login = loginOf(options, (problem) => invalid(`connect: ${problem}`))
  const owner = Reflect.get(options, secretLogin) as SecretLogin | undefined
  const sources = [
    servers.login !== undefined && 'a server URL',
    login !== undefined && 'the options',
    isGiven(credentials) && 'a credentials file',
    owner !== undefined && 'the cluster secret',
  ].filter((source) => source !== false)
  if (sources.length > 1) {
    throw invalid(`connect takes one login, but got one each from ${sources.join(' and ')}`)
  }
  const wanted = servers.isTls || (isGiven(tls) ? tls !== false : undefined)
  if (!isGiven(credentials)) {
    const given = login ?? servers.login
    const origin = login === undefined ? 'in the URL' : 'in the options'
    const security = { ...settings, tls: wanted, secretLogin: owner }
    return () => ({ ...security, login: given && credentialLogin(given, origin) })
  }
  if (typeof credentials !== 'string' || credentials === '') {
    throw invalid('connect: credentials must be the path of a file')
  }
  const read = credentialsReader(credentials, tls !== false && settings.ca === undefined)
  return () => {
    const { file, ca } = read()
    return {
      tls: wanted ?? (file.ca === undefined ? undefined : true),
      ca: settings.ca ?? ca,
      servername: settings.servername,
      login: credentialLogin(file, `in ${credentials}`),
      clusterId: file.clusterId,
    }
  }
}

/**
 * Reads the file now, and returns a function that reads it again. If the file has become unusable, for example
 * while it is being replaced, that function warns and returns the last good content.
 */
function credentialsReader(path: string, usesCa: boolean): () => Credentials {
  const read = (from: string, last?: Credentials): Credentials => {
    const file = readCredentials(from, { readFileSync, statSync })
    if (!usesCa || file.ca === undefined) return { file, ca: undefined }
    if (file.ca === last?.file.ca) return { file, ca: last.ca }
    return { file, ca: anchorsIn([file.ca], `the ca in the credentials file ${path}`) }
  }
  let current = read(path)
  // The program may change its working directory later.
  const absolute = resolve(path)
  let lastProblem: string | undefined
  return () => {
    try {
      current = read(absolute, current)
      lastProblem = undefined
    } catch (error) {
      const { message } = error as Error
      if (message !== lastProblem) {
        warn(
          'QUORATE_INVALID_ARGUMENT',
          `${message}. The client keeps the credentials that it has.`,
        )
      }
      lastProblem = message
    }
    return current
  }
}

function tlsSettings(tls: unknown): TlsSettings {
  if (!isGiven(tls) || typeof tls === 'boolean') return {}
  if (!isObject(tls)) {
    throw invalid('connect: tls must be true, false or an object such as { ca }')
  }
  refuseUnknown('connect: tls', tls, ['ca', 'servername'])
  const { ca, servername } = tls as Record<string, unknown>
  return {
    ca: isGiven(ca) ? authoritiesOf(ca) : undefined,
    servername: isGiven(servername) ? text('tls.servername', servername) : undefined,
  }
}

function authoritiesOf(ca: unknown): readonly string[] {
  const contents = [ca].flat().map((each) => {
    const isPath =
      typeof each === 'string' && /^[^\n]{1,255}$/.test(each) && !each.includes('-----')
    if (each instanceof Uint8Array || (typeof each === 'string' && !isPath)) return each
    throw invalid(
      "connect: tls.ca must be a certificate in PEM format, not its path: use readFileSync('ca.pem')",
    )
  })
  if (contents.length === 0) throw invalid('connect: tls.ca is an empty array')
  return anchorsIn(contents, 'connect: tls.ca')
}

/** Returns the certificates in some files' contents. Throws if none can be read, and warns if only some can. */
function anchorsIn(contents: readonly (string | Uint8Array)[], name: string): readonly string[] {
  const found = contents.map((content) => readPem(content, X509Certificate))
  const anchors = found.flatMap((each) => each.anchors)
  const problems = found.flatMap((each, index) => {
    const whys =
      each.anchors.length === 0 ? [whyNoCertificate(each)] : each.problems.map(({ why }) => why)
    return whys.map((why) => `${name}${found.length > 1 ? `[${index}]` : ''} ${why}`)
  })
  if (anchors.length === 0) throw invalid(problems[0]!)
  for (const problem of problems) {
    warnOnce(
      problem,
      'QUORATE_INVALID_ARGUMENT',
      `${problem}. The client trusts only the other certificates.`,
    )
  }
  return anchors
}
