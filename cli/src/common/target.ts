// Decides which nodes a command connects to, and how it logs in. A flag beats a variable. A credentials file, a
// cluster plan and a data directory each name servers too, which are used unless `--server` or QUORATE_SERVER is given.
// On a fabric the cluster names its nodes itself, and fabric.ts puts those names into the target.

import { readFileSync, statSync } from 'node:fs'
import type { ConnectOptions } from '@quorate/client'
import { QuorateError } from '@quorate/protocol'
import { readCredentials, shellWord } from '@quorate/protocol/private'
import { GuidedError } from './errors.ts'
import type { FabricFlags } from './fabric-flags.ts'

export interface TargetOptions extends Partial<FabricFlags> {
  readonly server: string
  /** The fabric's flags merged with their variables, if the command connects over a fabric. */
  readonly overFabric?: FabricFlags | undefined
  /** True if neither `--server` nor QUORATE_SERVER was given. */
  readonly isServerDefault?: boolean
  /** Addresses that the command has learned from the cluster. They replace all others, but not the login. */
  readonly addresses?: readonly string[]
  readonly credentials?: string
  /** The value of QUORATE_CREDENTIALS. */
  readonly defaultCredentials?: string
  readonly plan?: string
  /** True if the addresses of a plan are used only if it has an authority. */
  readonly keepsDefaultServer?: boolean
  readonly data?: string
  /** True if `plan` and `data` must not fall back to a connection without a login. */
  readonly mustLogIn?: boolean
}

export interface Target {
  /** The addresses, separated by commas. They contain credentials only if `kind` is `url`. */
  readonly servers: string
  readonly kind: 'anonymous' | 'url' | 'file' | 'owner'
  /** The options with which `connect` logs in. */
  readonly login: ConnectOptions
  /** The options with which `connect` reaches `servers` over a fabric. Without them it uses TCP. */
  readonly via?: ConnectOptions
  /** The file or directory that holds the secret. */
  readonly source?: string
  /** The user that a credentials file names. */
  readonly user?: string | undefined
  /** Set if a credentials file logs in with a certificate or a token file, which `user rotate` does not replace. */
  readonly external?: 'certFile' | 'tokenFile' | undefined
  /** The certificates of the cluster's authority, if the command knows them. */
  readonly ca?: string | undefined
  /** The id of the cluster, if the source of the login names it. On a fabric it becomes the id that was found. */
  readonly clusterId?: string | undefined
  /** Returns QUORATE_WRONG_CLUSTER if `error` is a refused login, and a node has named another cluster. */
  readonly wrongCluster?: (error: unknown) => QuorateError | undefined
}

/** A way to log in, with the servers that it names. */
export type TargetLogin = Omit<Target, 'servers'> & {
  readonly servers?: readonly string[] | undefined
}

/** Matches the scheme and the credentials at the start of an address. Both are optional. */
const urlPrefix = /^\s*(\w+:\/\/)?(?:.*@)?/s

export async function targetOf(options: TargetOptions): Promise<Target> {
  const { server, isServerDefault, addresses } = options
  const login = await loginOf(options)
  const named = isServerDefault ? login?.servers?.join(',') : undefined
  const given = login === undefined ? server : (named ?? withoutCredentials(server))
  // Learned addresses get the scheme and the credentials of the first given one.
  const [prefix] = urlPrefix.exec(urlsIn(given)[0]!)!
  const servers = addresses?.map((address) => `${prefix}${address}`).join(',') ?? given
  const hasUrlLogin = server.includes('@') && options.overFabric === undefined
  const clusterId = login?.clusterId ?? (await plannedClusterId(options))
  return { kind: hasUrlLogin ? 'url' : 'anonymous', login: {}, ...login, servers, clusterId }
}

/** Commands that change the cluster plan take it beside another login. Only a fabric needs the id from it. */
async function plannedClusterId({ plan, overFabric }: TargetOptions): Promise<string | undefined> {
  if (plan === undefined || overFabric === undefined) return undefined
  return (await import('./plan-file.ts')).readPlanFile(plan).clusterId
}

async function loginOf(options: TargetOptions): Promise<TargetLogin | undefined> {
  const { credentials, data, plan, defaultCredentials, mustLogIn } = options
  if (credentials !== undefined) return fileLogin(credentials)
  if (data !== undefined) return (await import('./owner-login.ts')).dataLogin(data, mustLogIn)
  if (plan !== undefined) return (await import('./owner-login.ts')).planLogin(plan, options)
  return defaultCredentials === undefined ? undefined : fileLogin(defaultCredentials)
}

function fileLogin(file: string): TargetLogin {
  const content = readCredentials(file, { readFileSync, statSync })
  const { servers, user, ca, clusterId, password, token, nkeySeed, tokenFile } = content
  const hasSecret = (password ?? token ?? nkeySeed) !== undefined
  const external = hasSecret ? undefined : tokenFile === undefined ? 'certFile' : 'tokenFile'
  // The client gets the path, so that a command which runs for a long time notices when the file is replaced.
  const login = { credentials: file }
  return { kind: 'file', login, source: file, servers, user, external, ca, clusterId }
}

/** Removes users and passwords from a list of addresses. */
export function withoutCredentials(servers: string): string {
  return urlsIn(servers)
    .map((url) => url.replace(urlPrefix, '$1'))
    .join(',')
}

/** Splits a list only before a scheme, because any other comma may be part of a password. */
function urlsIn(servers: string): string[] {
  return servers.split(/,(?=\s*\w+:\/\/)/)
}

const logIn =
  'log in with --credentials FILE or QUORATE_CREDENTIALS, or use the cluster secret with --plan FILE or --data DIR'

export const fabricAdvice = 'see the troubleshooting section of docs/operating/fabric.md'

/** Adds advice to an error about the login or about TLS, which depends on how the command logs in. */
export function withLoginAdvice(thrown: unknown, target: Target): unknown {
  const guide = thrown instanceof GuidedError ? thrown : undefined
  const error = guide === undefined ? thrown : guide.cause
  const next = error instanceof QuorateError ? adviceFor(error, target) : undefined
  return next === undefined ? thrown : new GuidedError(error, { next, later: guide?.later ?? [] })
}

export function isTlsFailure({ code, message }: QuorateError): boolean {
  return code === 'QUORATE_CONNECTION_FAILED' && /\bTLS\b|certificate/.test(message)
}

/** Matches the text of the client's error for a certificate that it does not trust. */
export const unknownAuthority: RegExp = /\bunknown authority\b/

/** Returns the command that makes a credentials file trust the nodes, with a sentence that explains it. */
export function trustAdvice(file: string): string {
  const which =
    "CA_FILE is the cluster's current ca.pem, or your own authority's certificate if the nodes use --tls-cert"
  return `quorate cert trust CA_FILE ${shellWord(file)}, where ${which}`
}

/** Turns a refusal into the command that an admin runs. It passes on only words that a shell leaves unchanged. */
function grantAdvice({ message }: QuorateError): string | undefined {
  const user = /\buser (\w[\w.@-]*) lacks /.exec(message)?.[1]
  if (user === undefined) return undefined
  const queue = / on a source of (\$dlq\.[^\s;]+)/.exec(message)?.[1]
  if (queue !== undefined) {
    return `ask an admin to run this, which prints the missing grants: quorate acl explain ${user} consume ${shellWord(queue)}`
  }
  const flag = /; grant (--[a-z-]+ (?:'[^']*'|[\w@%+=:,./-]+))(?: \(|$)/.exec(message)?.[1]
  if (flag !== undefined) return `ask an admin to run: quorate user grant ${user} ${flag}`
  return message.includes('; grant --')
    ? `ask an admin to give one of these rights with quorate user grant ${user}`
    : undefined
}

function adviceFor(
  error: QuorateError,
  { kind, source, user, external, servers, via }: Target,
): string | undefined {
  if (error.code === 'QUORATE_PERMISSION') return kind === 'anonymous' ? logIn : grantAdvice(error)
  if (kind === 'owner' && error.message.includes('the node has no logins')) {
    return 'upgrade all nodes, or check that the addresses are those of this cluster'
  }
  if (error.code === 'QUORATE_AUTHENTICATION') {
    if (kind === 'anonymous') return logIn
    if (kind === 'owner') {
      const place = via ? 'on this fabric' : `at ${servers}, or pass --server HOST:PORT`
      return `check that ${source} belongs to the cluster ${place}; also check that the cluster secret has not been rotated since it was written`
    }
    if (external !== undefined) {
      return `check the ${external} that ${source} names; quorate user ls --plan FILE shows which certificates and claims the users have`
    }
    return `check that ${source ?? 'QUORATE_SERVER'} has current credentials; an admin can issue new ones with quorate user rotate ${user ?? 'USER'} --out FILE, and --plan FILE or --data DIR does that without a password`
  }
  if (isTlsFailure(error) && kind !== 'owner') {
    if (source !== undefined && unknownAuthority.test(error.message)) return trustAdvice(source)
    if (via && kind !== 'file') return logIn
    return kind === 'file'
      ? 'check that each node has a valid certificate for its address; quorate cert issue writes one'
      : `${logIn}; to trust the cluster's authority without these, set NODE_EXTRA_CA_CERTS=ca.pem`
  }
  if (error.code !== 'QUORATE_CONNECTION_FAILED') return undefined
  if (error.message.includes('too many connections')) {
    return `close other programs of this user, or ask an admin to raise its limit with quorate user quota ${user ?? 'USER'} --max-connections N; a login with --plan or --data has no limit`
  }
  if (via) return fabricAdvice
  if (source === undefined) return undefined
  return 'check that the nodes are running, or name another node with --server HOST:PORT; if they run over NATS, add --fabric URL'
}
