// Checks the options of `connect` that concern logins and TLS, and supplies the settings of each connection
// attempt. It reads the credentials file and the certificate's files again for each attempt, so that a program
// follows a rotation without a restart.
import { X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { QuorateError } from '@quorate/protocol'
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
import { certificateLogin, type PemSource } from './host/client-certificate.io.ts'
import { nodeHost } from './host/host.io.ts'
import { credentialLogin, tokenSource } from './host/login.io.ts'
import { readCertificateFiles, readTokenFile, rereading } from './host/login-files.io.ts'
import type { ClusterClues } from './meant-cluster.io.ts'
import type { CertificateLogin, LinkSecurity, TlsSettings } from './transport/handshake.ts'
import { TokenRenewal } from './transport/token-renewal.ts'

type SecurityOptions = {
  readonly [Name in keyof LoginCredentials | 'tokenFile' | 'credentials' | 'tls']?: unknown
}

type Security = LinkSecurity & ClusterClues

interface Credentials {
  readonly file: CredentialsFile
  /** The decoded authorities of the file, if the client uses them. */
  readonly ca: readonly string[] | undefined
  /** The client certificate that the file names, if the client uses it. */
  readonly certificate: CertificateLogin | undefined
}

/** Throws QUORATE_INVALID_ARGUMENT if the options contradict each other, or a file that they name cannot be used. */
export function securityOf(
  servers: Pick<ServerList, 'isTls' | 'login'>,
  options: SecurityOptions,
): () => Security {
  const { credentials, tls } = options
  const settings = tlsSettings(tls)
  if (tls === false && servers.isTls)
    throw invalid('connect: tls is false, but a server has tls://')
  const login = loginInOptions(options)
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
    const given = login ?? (servers.login && credentialLogin(servers.login, 'in the URL'))
    return () => ({ ...settings(), tls: wanted, secretLogin: owner, login: given })
  }
  if (typeof credentials !== 'string' || credentials === '') {
    throw invalid('connect: credentials must be the path of a file')
  }
  return securityInFile(credentials, wanted, settings)
}

function loginInOptions(options: SecurityOptions): LinkSecurity['login'] {
  const { user, password, token, nkeySeed, tokenFile } = options
  const isFunction = typeof token === 'function'
  if (token instanceof Promise) {
    throw invalid(
      'connect: token is a promise; pass the function itself, so that it can be renewed',
    )
  }
  const fields = { user, password, token: isFunction ? 'function' : token, nkeySeed, tokenFile }
  const login = loginOf(fields, (problem) => invalid(`connect: ${problem}`))
  if (isFunction) {
    const source = tokenSource(token as () => unknown)
    const tokens = new TokenRenewal({ host: nodeHost(), name: 'the token function', source, warn })
    return { name: 'the token from the token function', tokens, user: login?.user }
  }
  if (login?.tokenFile === undefined) return login && credentialLogin(login, 'in the options')
  // The program may change its working directory later.
  const path = resolve(login.tokenFile)
  const tokens = fileTokens(() => readTokenFile(path))
  readTokenFile(path)
  return { name: `the token in ${path}`, tokens, user: login.user }
}

/** `wanted` says whether the other options demand or forbid TLS. Their `settings` replace those of the file. */
function securityInFile(
  path: string,
  wanted: boolean | undefined,
  settings: () => TlsSettings,
): () => Security {
  const absolute = resolve(path)
  const beside = (name: string): string => resolve(dirname(absolute), name)
  const own = settings()
  const read = (from: string, last?: Credentials): Credentials => {
    const file = readCredentials(from, { readFileSync, statSync })
    const { certFile, keyFile } = file
    if (wanted === false && certFile !== undefined) {
      throw invalid(`connect: tls is false, but the certFile in ${path} needs TLS`)
    }
    const usesCertificate = certFile !== undefined && own.certificate === undefined
    const certificate = usesCertificate
      ? readCertificateFiles(beside(certFile), keyFile && beside(keyFile))
      : undefined
    if (wanted === false || own.ca !== undefined || file.ca === undefined) {
      return { file, certificate, ca: undefined }
    }
    const known = file.ca === last?.file.ca ? last.ca : undefined
    const ca = known ?? anchorsIn([file.ca], `the ca in the credentials file ${path}`)
    return { file, certificate, ca }
  }
  const first = read(path)
  if (first.file.tokenFile !== undefined) readTokenFile(beside(first.file.tokenFile))
  const current = rereading(first, (last) => read(absolute, last))
  const tokens = fileTokens(() => {
    const { token, tokenFile } = current().file
    if (tokenFile !== undefined) return readTokenFile(beside(tokenFile))
    if (token === undefined) throw invalid(`the credentials file ${path} has no token any more`)
    return token
  })
  return () => {
    const { file, ca, certificate } = current()
    const given = settings()
    const { user, token, tokenFile } = file
    const name = `the token in ${tokenFile === undefined ? path : beside(tokenFile)}`
    const fixed = (file.password ?? file.nkeySeed) !== undefined
    return {
      tls: wanted ?? ((file.ca ?? file.certFile) === undefined ? undefined : true),
      ca: given.ca ?? ca,
      servername: given.servername,
      certificate: given.certificate ?? certificate,
      ...(fixed && { login: credentialLogin(file, `in ${path}`) }),
      ...((token ?? tokenFile) !== undefined && { login: { name, tokens, user } }),
      clusterId: file.clusterId,
    }
  }
}

/** Returns the renewal of a token that `read` takes from a file. */
function fileTokens(read: () => string): TokenRenewal {
  const tokenOrError = (): string | Error => {
    try {
      return read()
    } catch (error) {
      return new Error((error as QuorateError).detail)
    }
  }
  return new TokenRenewal({
    host: nodeHost(),
    name: 'the token file',
    source: (done) => done(tokenOrError()),
    isFile: true,
    warn,
  })
}

function tlsSettings(tls: unknown): () => TlsSettings {
  if (!isGiven(tls) || typeof tls === 'boolean') return () => ({})
  if (!isObject(tls)) {
    throw invalid('connect: tls must be true, false or an object such as { ca }')
  }
  refuseUnknown('connect: tls', tls, ['ca', 'servername', 'cert', 'key', 'certFile', 'keyFile'])
  const { ca, servername, ...pair } = tls as Record<string, unknown>
  const settings = {
    ca: isGiven(ca) ? authoritiesOf(ca) : undefined,
    servername: isGiven(servername) ? text('tls.servername', servername) : undefined,
  }
  const certificate = certificateOf(pair)
  return () => ({ ...settings, certificate: certificate() })
}

function certificateOf(tls: Record<string, unknown>): () => CertificateLogin | undefined {
  const { cert, key, certFile, keyFile } = tls
  if (isGiven(cert ?? key) && isGiven(certFile ?? keyFile)) {
    throw invalid('connect: tls takes either cert and key, or certFile and keyFile')
  }
  if (isGiven(cert ?? key)) {
    if (!isGiven(cert)) throw invalid('connect: tls.key needs tls.cert')
    const source = pemOption('cert', cert)
    const keySource = isGiven(key) ? pemOption('key', key) : source
    const certificate = certificateLogin(source, keySource, 'in tls.cert')
    return () => certificate
  }
  const files = loginOf({ certFile, keyFile }, (problem) => invalid(`connect: tls.${problem}`))
  if (files?.certFile === undefined) return () => undefined
  const paths = [resolve(files.certFile), files.keyFile && resolve(files.keyFile)] as const
  const read = () => readCertificateFiles(...paths)
  return rereading(read(), read)
}

function pemOption(name: 'cert' | 'key', content: unknown): PemSource {
  if (isContent(content)) return { name: `connect: tls.${name}`, content }
  throw invalid(`connect: tls.${name} must be in PEM format; to give a path, use tls.${name}File`)
}

/** Returns true for what may be the content of a PEM file, and false for a path or any other value. */
function isContent(value: unknown): value is string | Uint8Array {
  if (typeof value !== 'string') return value instanceof Uint8Array
  return !/^[^\n]{1,255}$/.test(value) || value.includes('-----')
}

function authoritiesOf(ca: unknown): readonly string[] {
  const contents = [ca].flat().map((each) => {
    if (isContent(each)) return each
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
