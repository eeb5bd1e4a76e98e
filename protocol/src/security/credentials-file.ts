// Reads a credentials file, as `quorate user add --out` writes it. The client library and the command line both
// use it. No error quotes the content of the file, because any part of it may be a secret.

import { QuorateError } from '../errors/error.ts'
import { s } from '../schema/schema.ts'
import { Mismatch, matches, readJson } from '../schema/schema-check.ts'
import { decodeNkeySeed } from './nkey.ts'
import { splitPem, whyNoCertificate } from './pem.ts'

/** Identifies a user. Invariant: at most one of the three secrets is present, and a password has a user. */
export interface LoginCredentials {
  readonly user?: string
  readonly password?: string
  readonly token?: string
  readonly nkeySeed?: string
}

/** The paths of files that another program keeps current. Invariant: there is no `keyFile` without a `certFile`. */
export interface LoginFiles {
  /** The file holds a token, such as that of a Kubernetes service account. */
  readonly tokenFile?: string
  /** The file holds a client certificate with its chain, in PEM format. */
  readonly certFile?: string
  /** The file holds the certificate's key. Without it, the key is in `certFile`. */
  readonly keyFile?: string
}

/**
 * The content of a credentials file. It has one secret or a `tokenFile`, a client certificate, or both. Its paths are
 * relative to its own directory.
 */
export interface CredentialsFile extends LoginCredentials, LoginFiles {
  readonly servers?: readonly string[]
  /** The certificates of the authorities to trust, in PEM format. */
  readonly ca?: string
  /** The cluster for which the file was written. It only chooses among several clusters on a fabric. */
  readonly clusterId?: string
}

/** The functions of node:fs that the reader needs. */
export interface Files {
  statSync(path: string): { readonly size: number; isFile(): boolean }
  readFileSync(path: string): Uint8Array
}

const maxFileBytes = 1024 * 1024
const secretNames = ['password', 'token', 'nkeySeed', 'tokenFile'] as const
const remedy = 'create one with `quorate user add NAME --out FILE`'

/** Reads and checks a credentials file. Throws QUORATE_INVALID_ARGUMENT with the cause if it cannot be used. */
export function readCredentials(path: string, files: Files): CredentialsFile {
  if (/^\s*\{\s*"|\n/.test(path)) {
    throw invalid('credentials must be the path of a file, not its content')
  }
  const refused = (problem: string) => invalid(`the credentials file ${path} ${problem}`)
  const text = fileText(fileBytes(path, files, refused))
  if (text.trim() === '') throw refused('is empty')
  if (text.includes('NATS USER JWT')) {
    throw refused(`is a NATS .creds file, which quorate does not support; ${remedy}`)
  }
  if (text.trimStart().startsWith('eyJ')) {
    throw refused('holds only a token; write a credentials file that names this file as tokenFile')
  }
  const fields = readJson(s.dictionary(s.anything), text)
  if (fields instanceof Mismatch) {
    const isPem = text.trimStart().startsWith('-----BEGIN')
    throw refused(`${isPem ? 'is a PEM file, not JSON' : 'is not a JSON object'}; ${remedy}`)
  }
  if ('secret' in fields && 'nodes' in fields) {
    throw refused(`is a cluster plan, which commands take with --plan; ${remedy}`)
  }
  const { servers, ca, clusterId } = fields
  const login = loginOf(fields, (problem) => refused(`is not valid: ${problem}`))
  if (login === undefined) {
    throw refused(`has no password, token or nkeySeed, and no tokenFile or certFile; ${remedy}`)
  }
  if (isGiven(servers) && !matches(s.list(someText), servers)) {
    throw refused('is not valid: servers must be an array of addresses')
  }
  // The client decodes the certificates when it needs them, and then reports a damaged one.
  if (isGiven(ca) && !(isText(ca) && /-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/.test(ca))) {
    const isPath = isText(ca) && /^\S+\.(?:pem|crt)$/.test(ca)
    const hint = isPath
      ? '; it holds the content and not a path, and `quorate cert trust` fills it in'
      : ''
    const why = isText(ca) ? `, but it ${whyNoCertificate(splitPem(ca))}` : ''
    throw refused(`is not valid: ca must be a certificate in PEM format${why}${hint}`)
  }
  return {
    ...login,
    ...(matches(s.nonEmpty(someText), servers) && { servers }),
    ...(isText(ca) && { ca }),
    ...(isText(clusterId) && { clusterId }),
  }
}

type LoginFields = LoginCredentials & LoginFiles

/** Returns the login among `fields`, or undefined if they name no user, secret or file. It opens no file. */
export function loginOf(
  fields: { readonly [Name in keyof LoginFields]?: unknown },
  refused: (problem: string) => Error,
): LoginFields | undefined {
  const login: { -readonly [Name in keyof LoginFields]: string } = {}
  for (const name of ['user', ...secretNames, 'certFile', 'keyFile'] as const) {
    const value = fields[name]
    if (isText(value)) login[name] = value
    else if (isGiven(value)) throw refused(`${name} must be a non-empty string`)
  }
  const secrets = secretNames.filter((name) => name in login)
  if (secrets.length > 1) throw refused(`only one of ${secrets.join(' and ')} may be given`)
  for (const name of ['tokenFile', 'certFile', 'keyFile'] as const) {
    // A later error would show the path, and with it the secret.
    if (/-----BEGIN|^\s*eyJ[\w-]+\.[\w-]+\.|\n/.test(login[name] ?? '')) {
      throw refused(`${name} must be the path of a file, not its content`)
    }
  }
  if (login.keyFile !== undefined && login.certFile === undefined) {
    throw refused('keyFile needs a certFile')
  }
  if (secrets.length === 0 && login.certFile === undefined) {
    if (login.user === undefined) return undefined
    throw refused('user needs a password, a token or an nkeySeed, or a tokenFile or a certFile')
  }
  if (login.password !== undefined && login.user === undefined) {
    throw refused('password needs a user')
  }
  if (login.nkeySeed !== undefined) {
    // A seed is often read from a file that ends with a line break.
    login.nkeySeed = login.nkeySeed.trim()
    if (decodeNkeySeed(login.nkeySeed) === undefined) {
      throw refused('nkeySeed must be the seed of a user NKey: 58 characters that begin with SU')
    }
  }
  return login
}

/** Reads a small file. If that fails, it throws the error that `refused` makes of words such as "does not exist". */
export function fileBytes(
  path: string,
  files: Files,
  refused: (problem: string) => Error,
): Uint8Array {
  let problem: string
  try {
    const stats = files.statSync(path)
    if (stats.isFile() && stats.size <= maxFileBytes) return files.readFileSync(path)
    problem = stats.isFile() ? 'is larger than 1 MiB' : 'is not a regular file'
  } catch (error) {
    const { code } = error as { readonly code?: string }
    const cause = code === 'EACCES' ? 'permission denied' : code
    problem = code === 'ENOENT' ? 'does not exist' : `cannot be read: ${cause}`
  }
  throw refused(problem)
}

/** Decodes UTF-8, or the UTF-16 that Windows PowerShell writes. The decoder drops a byte order mark. */
export function fileText(bytes: Uint8Array): string {
  return new TextDecoder(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8').decode(
    bytes,
  )
}

const someText = s.refined(s.text, { minLength: 1 })
const invalid = (detail: string) => new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
const isGiven = (value: unknown): boolean => value !== undefined && value !== null
const isText = (value: unknown): value is string => matches(someText, value)
