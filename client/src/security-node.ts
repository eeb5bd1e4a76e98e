// Checks the options of `connect` that concern logins and TLS, and supplies the settings of each connection
// attempt. It reads the credentials file again for each attempt, so that a program follows a rotation
// without a restart.
import { readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import {
  type CredentialsFile,
  type Login,
  loginOf,
  readCredentials,
  type SecretLogin,
  secretLogin,
} from '@quorate/protocol/private'
import { invalid, isGiven, text } from './common/arguments.ts'
import { refuseUnknown } from './common/options.ts'
import type { Servers } from './common/servers.ts'
import { credentialLogin } from './host/login-node.ts'
import { warn } from './host/warning-node.ts'
import type { LinkSecurity, TlsSettings } from './transport/handshake.ts'

type SecurityOptions = { readonly [Name in keyof Login | 'credentials' | 'tls']?: unknown }

/** Throws QUORATE_INVALID_ARGUMENT if the options contradict each other, or the credentials file cannot be used. */
export function securityOf(
  servers: Pick<Servers, 'isTls' | 'login'>,
  options: SecurityOptions,
): () => LinkSecurity {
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
  const read = credentialsReader(credentials)
  return () => {
    const file = read()
    return {
      tls: wanted ?? (file.ca === undefined ? undefined : true),
      ca: settings.ca ?? (file.ca === undefined ? undefined : [file.ca]),
      servername: settings.servername,
      login: credentialLogin(file, `in ${credentials}`),
    }
  }
}

/**
 * Reads the file now, and returns a function that reads it again. If the file has become unusable, for example
 * while it is being replaced, that function warns and returns the last good content.
 */
function credentialsReader(path: string): () => CredentialsFile {
  const files = { readFileSync, statSync }
  let file = readCredentials(path, files)
  // The program may change its working directory later.
  const absolute = resolve(path)
  let lastProblem: string | undefined
  return () => {
    try {
      file = readCredentials(absolute, files)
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
    return file
  }
}

function tlsSettings(tls: unknown): TlsSettings {
  if (!isGiven(tls) || typeof tls === 'boolean') return {}
  if (Object.prototype.toString.call(tls) !== '[object Object]') {
    throw invalid('connect: tls must be true, false or an object such as { ca }')
  }
  refuseUnknown('connect: tls', tls, ['ca', 'servername'])
  const { ca, servername } = tls as Record<string, unknown>
  const authorities = isGiven(ca) ? [ca].flat().map(certificateText) : undefined
  if (authorities?.length === 0) throw invalid('connect: tls.ca is an empty array')
  return {
    ca: authorities,
    servername: isGiven(servername) ? text('tls.servername', servername) : undefined,
  }
}

function certificateText(ca: unknown): string {
  const pem = ca instanceof Uint8Array ? new TextDecoder().decode(ca) : ca
  if (typeof pem === 'string' && pem.includes('-----BEGIN CERTIFICATE-----')) return pem
  throw invalid(
    "connect: tls.ca must be a certificate in PEM format, not its path: use readFileSync('ca.pem')",
  )
}
