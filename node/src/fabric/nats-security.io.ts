// Turns the files of a fabric's options into the login and TLS options of the official NATS client. No error shows the
// content of a file.
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import {
  checkServerIdentity,
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
} from 'node:tls'
import type { ConnectionOptions } from '@nats-io/transport-node'
import { QuorateError } from '@quorate/protocol'
import { readPem, whyNoCertificate } from '@quorate/protocol/private'
import { keyPairOf, type PemFile, unusable } from '../mesh/key-pair.io.ts'
import type { FabricTarget } from './fabric-target.ts'
import type { FabricServers } from './fabric-urls.ts'

export type NatsClient = typeof import('@nats-io/transport-node')

/** Throws QUORATE_INVALID_ARGUMENT if the credentials file cannot be used. */
export function loginOptions(
  nats: NatsClient,
  { login }: FabricServers,
  { fabricCreds }: FabricTarget,
): ConnectionOptions {
  if (fabricCreds === undefined) return { ...login }
  const authenticator = (nonce?: string) => {
    const file = readFile('--fabric-creds', fabricCreds)
    // A JWT is a line that begins with the encoding of `{"`, and the seed of a user begins with `SU`.
    const [jwt, seed = ''] = [/^eyJ[\w.-]+/m, /^SU[A-Z2-7]{56}\b/m].map(
      (line) => line.exec(file.bytes.toString())?.[0],
    )
    try {
      const seedBytes = new TextEncoder().encode(seed)
      nats.nkeys.fromSeed(seedBytes)
      if (jwt === undefined) return nats.nkeyAuthenticator(seedBytes)(nonce)
      return nats.jwtAuthenticator(jwt, seedBytes)(nonce)
    } catch {
      throw unusable(file, 'is neither a NATS credentials file nor the NKey seed of a user')
    }
  }
  // This first call reports an unusable file even if no server answers.
  authenticator()
  return { ...login, authenticator }
}

/**
 * Throws QUORATE_INVALID_ARGUMENT if a certificate or a key cannot be used. The client ignores the scheme `tls://`, and
 * requires TLS only if it gets these options.
 */
export function tlsOptions(servers: FabricServers, target: FabricTarget): ConnectionOptions {
  const { fabricCa, fabricCert, fabricKey, fabricTlsFirst = false } = target
  if (fabricKey !== undefined && fabricCert === undefined)
    throw unusable({ name: '--fabric-key' }, 'needs --fabric-cert')
  if (!servers.requiresTls && !fabricTlsFirst && (fabricCa ?? fabricCert) === undefined) return {}
  // This first call reports an unusable file even if no server answers.
  secureContextOf(target)
  const tls = {
    handshakeFirst: fabricTlsFirst,
    // The client copies these options for each attempt, also when it reconnects, and so gets the current files.
    get secureContext(): SecureContext {
      return secureContextOf(target)
    },
    // The client verifies a server that it dials by IP address against the name `localhost`. In that case, the
    // certificate must name one of the given hosts instead.
    checkServerIdentity: (name: string, certificate: PeerCertificate): Error | undefined => {
      const names = name === 'localhost' ? servers.urls.map(hostOf) : [name]
      const errors = names.map((host) => checkServerIdentity(host, certificate))
      return errors.includes(undefined) ? undefined : errors[0]
    },
  }
  return { tls }
}

/** Returns the host of a URL, without the brackets of an IPv6 address. */
export function hostOf(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, '')
}

function secureContextOf(target: FabricTarget): SecureContext {
  return createSecureContext({ ...trustOf(target), ...clientCertificateOf(target) })
}

function trustOf({ fabricCa, skipped }: FabricTarget) {
  if (fabricCa === undefined) return {}
  const file = readFile('--fabric-ca', fabricCa)
  const content = readPem(file.bytes, X509Certificate)
  if (content.anchors.length === 0)
    throw unusable(file, `holds no certificate in PEM format: it ${whyNoCertificate(content)}`)
  for (const { why } of content.problems) skipped(`${file.name} ${why}`)
  return { ca: [...content.anchors], allowPartialTrustChain: true }
}

function clientCertificateOf({ fabricCert, fabricKey, skipped }: FabricTarget) {
  if (fabricCert === undefined) return {}
  const certificate = readFile('--fabric-cert', fabricCert)
  const key = fabricKey === undefined ? certificate : readFile('--fabric-key', fabricKey)
  const { pem, warnings } = keyPairOf(certificate, key, '--fabric')
  for (const warning of warnings) skipped(warning)
  return pem()
}

function readFile(flag: string, path: string): PemFile {
  // An environment variable is easily given a file's content, which must not be shown.
  if (/\n|-----BEGIN|^LS0tLS1CRUdJTi|^SU[A-Z2-7]{56}$/.test(path))
    throw unusable({ name: flag }, "takes a file's path, not its content")
  const name = `${flag} ${path}`
  try {
    return { name, bytes: readFileSync(path) }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot read ${name} (${code})`)
  }
}
