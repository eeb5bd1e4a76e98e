// Parses and validates the options of `quorate server start`. A flag overrides its QUORATE_*
// variable, which overrides the default. An invalid value throws QUORATE_INVALID_ARGUMENT, which
// names both the flag and the variable. config-table.ts has the names and descriptions.
import { QuorateError } from '@quorate/protocol'
import {
  fabricNamePattern,
  matches,
  ruleOf,
  type Schema,
  s,
  userNamePattern,
} from '@quorate/protocol/private'
import { checkIssuerUrl } from '../access/issuer/issuer-urls.ts'
import { parseFabricUrls } from '../fabric/fabric-urls.ts'
import { firstLevel, latestLevel } from '../limits/level.ts'
import {
  formatAddress,
  type HostAndPort,
  isLoopback,
  parseAddress,
  parseGivenAddress,
} from '../text/address.ts'
import { zonePattern } from '../text/zone-name.ts'
import { logLevels, optionTable } from './config-table.ts'

export { type LogLevel, logLevels, type OptionRow, optionTable } from './config-table.ts'

export type ServerConfig = Omit<Options, 'peer'> & {
  /**
   * The addresses given with `--peer`, by node id. They override the addresses in the cluster plan and the
   * metadata.
   */
  readonly peers: ReadonlyMap<string, string>
  /** True if an election timeout was given. This node then never starts an election early against a silent leader. */
  readonly isElectionTimeoutFixed: boolean
  /** True if `http` was given, and is not just the default. */
  readonly isHttpGiven: boolean
}

/** The value of `--zone` that makes a node forget the zone of its last start. No zone can have this name. */
export const noZone = '-'

/** A range of IP addresses, in the terms of `BlockList.addSubnet`. A single address has a prefix of full length. */
export interface AddressRange {
  readonly address: string
  readonly prefix: number
  readonly family: 'ipv4' | 'ipv6'
}

/** Converts the value of a flag or a variable, which is undefined if neither is given. Throws if it is invalid. */
type Parser<Value> = (given: unknown) => Value

function refuse(problem: string): never {
  throw new Error(problem)
}

function optional<Value>(parse: Parser<Value>): Parser<Value | undefined> {
  return (given) => (given === undefined ? undefined : parse(given))
}

function withDefault<Value>(parse: Parser<Value>, fallback: unknown): Parser<Value> {
  return (given = fallback) => parse(given)
}

function checked<Value>(schema: Schema<Value>): Parser<Value> {
  return (given) => (matches(schema, given) ? given : refuse(`${given} is not ${ruleOf(schema)}`))
}

/** The value is a string if it comes from an environment variable, and a boolean if it comes from a flag. */
function toggle(given: unknown): boolean {
  if (matches(s.oneOf(true, 'true', '1'), given)) return true
  return matches(s.oneOf(false, 'false', '0'), given)
    ? false
    : refuse(`${given} is neither true nor false`)
}

function wholeNumber(min: number, max: number): Parser<number> {
  return (given) => {
    const value = checked(s.integer)(/^\d+$/.test(String(given)) ? Number(given) : given)
    if (value < min) refuse(`${value} is too small`)
    return value > max ? refuse(`${value} is too large`) : value
  }
}

/** Returns the values of a repeated flag, or of a variable that separates them with commas. */
function repeated(given: unknown): readonly string[] {
  return matches(s.list(s.text), given) ? given : String(given).split(',')
}

/** A variable is easily given a key instead of its path, and a later error would then show the key. */
function filePath(given: unknown): string {
  const path = String(given)
  if (/-----BEGIN|^LS0tLS1CRUdJTi|^eyJ[\w-]+\.[\w-]+\.|\n/.test(path))
    refuse("takes a file's path, not its content")
  return path || refuse('must not be empty')
}

const issuerName = checked(s.matching(/^\S{1,512}$/, 'a valid name'))

const parsers = {
  data: (given: unknown) => (given ? String(given) : refuse('must be given')),
  /** The address to listen on. Without a fabric, the default is this node's address in its cluster plan. */
  listen: optional(address),
  /** The address that clients and peers should connect to. The default is the address that the node listens on. */
  advertise: optional(advertised),
  /** The address of the HTTP door, or undefined if the node serves no HTTP. */
  http: withDefault((given) => (given === 'off' ? undefined : address(given)), '127.0.0.1:8222'),
  /** The address of the Kafka door, or undefined if the node serves no Kafka clients. */
  kafkaListen: optional((given) => address(refuseListenerName(given))),
  kafkaAdvertise: optional((given) => advertised(refuseListenerName(given))),
  peer: withDefault(peersOf, []),
  zone: optional((given) =>
    given === noZone ? noZone : checked(s.matching(zonePattern, 'a valid name'))(given),
  ),
  autoCreateTopics: withDefault(toggle, false),
  insecure: withDefault(toggle, false),
  tlsCert: optional(filePath),
  tlsKey: optional(filePath),
  clientCa: optional(filePath),
  oidcIssuer: optional((given) => checkIssuerUrl(String(given))),
  oidcAudience: optional(issuerName),
  oidcCa: optional(filePath),
  oidcTokenFile: optional(filePath),
  oidcClientId: optional(issuerName),
  oidcClientSecretFile: optional(filePath),
  oidcScope: optional((given) =>
    repeated(given)
      .join(' ')
      .trim()
      .split(/[\s,]+/)
      .map(issuerName),
  ),
  /** The addresses of the reverse proxies in front of the HTTP door. */
  httpProxy: withDefault(rangesOf, []),
  /** The URLs under which browsers reach the HTTP door by a name other than the advertised host. */
  httpUrl: withDefault(urlsOf, []),
  /** The URLs of the NATS servers, which may contain a password. It is absent unless the node uses a fabric. */
  fabric: optional(fabricUrls),
  fabricCreds: optional(filePath),
  fabricCa: optional(filePath),
  fabricCert: optional(filePath),
  fabricKey: optional(filePath),
  fabricTlsFirst: optional(toggle),
  fabricName: optional(checked(s.matching(fabricNamePattern, 'a valid name'))),
  fabricUser: optional(checked(s.matching(userNamePattern, 'a user name'))),
  logLevel: withDefault(checked(s.oneOf(...logLevels)), 'info'),
  levelMax: withDefault(wholeNumber(firstLevel, latestLevel), latestLevel),
  heartbeatMs: withDefault(wholeNumber(10, 10_000), 100),
  electionTimeoutMinMs: withDefault(wholeNumber(50, 60_000), 600),
  electionTimeoutMaxMs: withDefault(wholeNumber(50, 120_000), 900),
  scrubBytesPerSecond: withDefault(wholeNumber(65_536, 1_073_741_824), 4_194_304),
  scrubCycleMs: withDefault(wholeNumber(1000, 1_209_600_000), 86_400_000),
  diskReserveBytes: withDefault(wholeNumber(0, 1_099_511_627_776), 268_435_456),
  degradeDiskBytes: optional(wholeNumber(0, 1_099_511_627_776)),
  degradeMemoryBytes: optional(wholeNumber(0, 1_099_511_627_776)),
  degradeLagMs: withDefault(wholeNumber(0, 86_400_000), 60_000),
}
type Options = { readonly [Name in keyof typeof parsers]: ReturnType<(typeof parsers)[Name]> }

export interface ConfigInput {
  /** The flags by name. A flag that was not given is undefined. */
  readonly flags: Readonly<Record<string, unknown>>
  readonly environment: Readonly<Record<string, string | undefined>>
}

/**
 * Merges and validates the flags and environment variables. Throws QUORATE_INVALID_ARGUMENT for an invalid value.
 */
export function parseServerConfig(input: ConfigInput): ServerConfig {
  const given: Record<string, unknown> = {}
  for (const [name, value] of Object.entries(input.flags)) {
    if (value !== undefined) given[name] = value
  }
  if (String(given['fabric']).includes('@')) {
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      '--fabric must not contain credentials, because other users of this machine can see the command line; use --fabric-creds FILE, or put the URL into QUORATE_FABRIC and leave out --fabric',
    )
  }
  for (const { name, variable } of optionTable) {
    const value = input.environment[variable]
    if (given[name] === undefined && value !== undefined && value !== '') given[name] = value
  }
  const { peer, ...rest } = parseOptions(given)
  const isElectionTimeoutFixed =
    given['electionTimeoutMinMs'] !== undefined || given['electionTimeoutMaxMs'] !== undefined
  const isHttpGiven = given['http'] !== undefined
  const config: ServerConfig = { ...rest, peers: peer, isElectionTimeoutFixed, isHttpGiven }
  checkRelations(config)
  checkIssuerOptions(config)
  checkKafkaAddresses(config)
  if (config.http !== undefined) checkKafkaPort(config, 'HTTP', config.http)
  return config
}

export interface BoundAddresses {
  readonly listen: HostAndPort
  /**
   * The address to advertise. It is undefined if `listen` has port 0 and `--advertise` is not given. The bound address
   * is then advertised.
   */
  readonly advertise: string | undefined
}

/**
 * Returns the addresses to listen on and to advertise. `planAddress` is this node's address in the cluster plan,
 * and is the default for both. Throws QUORATE_INVALID_ARGUMENT if there is no address to advertise.
 */
export function addressesOf(config: ServerConfig, planAddress: string): BoundAddresses {
  const listen = config.listen ?? parseAddress(planAddress)
  if (config.fabric === undefined || config.listen !== undefined)
    checkKafkaPort(config, 'NATS', listen)
  if (config.advertise !== undefined) return { listen, advertise: config.advertise }
  if (isWildcard(listen.host)) {
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      `--listen ${formatAddress(listen.host, listen.port)} needs --advertise, because clients and other nodes cannot connect to a wildcard address`,
    )
  }
  const advertise = listen.port === 0 ? undefined : formatAddress(listen.host, listen.port)
  return { listen, advertise }
}

/**
 * Returns true if the node is strict. Without `--insecure`, it is strict if it uses a fabric or a port listens beyond
 * loopback. Throws QUORATE_INSECURE_BIND if the node is strict and has no certificate.
 */
export function checkStrict(
  config: ServerConfig,
  planAddress: string,
  hasCertificate: boolean,
): boolean {
  if (config.insecure) return false
  if (config.fabric !== undefined) {
    if (hasCertificate) return true
    throw new QuorateError(
      'QUORATE_INSECURE_BIND',
      `--fabric lets other machines reach the node, and there is no tls.pem in ${config.data}`,
    )
  }
  const ports = [
    ['--listen', config.listen ?? parseAddress(planAddress)],
    ['--http', config.http],
    ['--kafka-listen', config.kafkaListen],
  ] as const
  for (const [flag, bind] of ports) {
    if (bind === undefined || isLoopback(bind.host)) continue
    if (hasCertificate) return true
    throw new QuorateError(
      'QUORATE_INSECURE_BIND',
      `${flag} is ${formatAddress(bind.host, bind.port)}, and there is no tls.pem in ${config.data}`,
    )
  }
  return false
}

function checkRelations(config: ServerConfig): void {
  const { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs } = config
  if (electionTimeoutMinMs < 3 * heartbeatMs) {
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      `--election-timeout-min-ms ${electionTimeoutMinMs} must be at least 3 × --heartbeat-ms ${heartbeatMs}`,
    )
  }
  if (electionTimeoutMaxMs <= electionTimeoutMinMs) {
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      `--election-timeout-max-ms ${electionTimeoutMaxMs} must be greater than --election-timeout-min-ms ${electionTimeoutMinMs}`,
    )
  }
  if (config.tlsKey !== undefined && config.tlsCert === undefined)
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', '--tls-key needs --tls-cert')
  if (config.fabric !== undefined) return
  for (const { name, flag, variable } of optionTable) {
    if (!flag.startsWith('--fabric-') || !Reflect.get(config, name)) continue
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `${flag} (${variable}) needs --fabric`)
  }
}

function checkIssuerOptions(config: ServerConfig): void {
  const needed: Readonly<Record<string, readonly [unknown, string]>> = {
    oidcIssuer: [config.oidcAudience, '--oidc-audience'],
    oidcClientSecretFile: [config.oidcClientId, '--oidc-client-id'],
    oidcScope: [config.oidcClientId, '--oidc-client-id'],
  }
  for (const { name, flag, variable } of optionTable) {
    if (!flag.startsWith('--oidc-') || Reflect.get(config, name) === undefined) continue
    const [value, other] = needed[name] ?? [config.oidcIssuer, '--oidc-issuer']
    if (value === undefined)
      throw new QuorateError('QUORATE_INVALID_ARGUMENT', `${flag} (${variable}) needs ${other}`)
  }
  if (config.oidcClientId === undefined || config.oidcClientId !== config.oidcAudience) return
  throw new QuorateError(
    'QUORATE_INVALID_ARGUMENT',
    `--oidc-client-id and --oidc-audience are both ${config.oidcAudience}, so the console's ID tokens would work as access tokens; register a client of its own for the console`,
  )
}

function checkKafkaAddresses({ kafkaListen: listen, kafkaAdvertise }: ServerConfig): void {
  if (listen === undefined) {
    if (kafkaAdvertise === undefined) return
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', '--kafka-advertise needs --kafka-listen')
  }
  const { host, port } = kafkaAdvertise === undefined ? listen : parseAddress(kafkaAdvertise)
  if (!isWildcard(host)) return
  throw new QuorateError(
    'QUORATE_INVALID_ARGUMENT',
    `Kafka clients cannot connect to the wildcard address ${formatAddress(host, port)}; give --kafka-advertise an address that they can reach`,
  )
}

/** Refuses a Kafka port that is also the node's NATS or HTTP port. The later bind error would blame another process. */
function checkKafkaPort({ kafkaListen }: ServerConfig, door: string, other: HostAndPort): void {
  if (kafkaListen === undefined || !sharePort(kafkaListen, other)) return
  const { host, port } = kafkaListen
  throw new QuorateError(
    'QUORATE_INVALID_ARGUMENT',
    `--kafka-listen ${formatAddress(host, port)} is this node's ${door} port; give Kafka clients a port of their own`,
  )
}

/** Returns the address unchanged, but refuses one with a Kafka listener name, such as `PLAINTEXT://host:9092`. */
function refuseListenerName(given: unknown): unknown {
  const [prefix] = /^\w+:\/\//.exec(String(given)) ?? []
  return prefix ? refuse(`${given} is not host:port; leave out ${prefix}`) : given
}

function fabricUrls(given: unknown): readonly string[] {
  parseFabricUrls(repeated(given))
  return repeated(given)
}

/** Returns true if a node cannot listen on both addresses at once. */
export function sharePort(one: HostAndPort, other: HostAndPort): boolean {
  if (one.port !== other.port || one.port === 0) return false
  return one.host === other.host || isWildcard(one.host) || isWildcard(other.host)
}

export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::'
}

function address(given: unknown, problem = `${given} is not host:port`): HostAndPort {
  try {
    return parseGivenAddress(String(given))
  } catch {
    return refuse(problem)
  }
}

function advertised(given: unknown, problem?: string): string {
  const { host, port } = address(given, problem)
  return port > 0 ? formatAddress(host, port) : refuse(problem ?? 'needs a port above 0')
}

function peersOf(given: unknown): Map<string, string> {
  const peers = new Map<string, string>()
  for (const text of repeated(given)) {
    const [, id = '', rest = ''] = /^([A-Za-z0-9-]{1,32})=(.+)$/.exec(text) ?? []
    const found = advertised(rest, `${text} is not ID=host:port`)
    if (peers.has(id)) refuse(`node ${id} is given twice`)
    peers.set(id, found)
  }
  return peers
}

function rangesOf(given: unknown): AddressRange[] {
  return repeated(given).map((text) => {
    const [, address = '', length] = /^([^/]*)(?:\/(\d{1,3}))?$/.exec(text.trim()) ?? []
    const [family, bits] = address.includes(':')
      ? (['ipv6', 128] as const)
      : (['ipv4', 32] as const)
    const prefix = length === undefined ? bits : Number(length)
    if (isIpAddress(address) && prefix <= bits) return { address, prefix, family }
    return refuse(`${text} is not an IP address or a CIDR range`)
  })
}

/** The URL parser also takes forms such as `127.1`, so an IPv4 address must come out of it unchanged. */
function isIpAddress(text: string): boolean {
  if (/^\d+(\.\d+){3}$/.test(text)) return URL.parse(`http://${text}`)?.hostname === text
  return /^[\da-f:.]+$/i.test(text) && URL.canParse(`http://[${text}]`)
}

function urlsOf(given: unknown): string[] {
  return repeated(given).map((text) => {
    const url = /^https?:\/\/[^*@\s]+$/i.test(text.trim()) ? URL.parse(text) : null
    if (url !== null) return url.href
    // The text is not repeated if it may contain a password.
    const shown = text.includes('@') ? 'a URL with a login' : text
    return refuse(`${shown} is not the http or https URL of one host`)
  })
}

function parseOptions(given: Readonly<Record<string, unknown>>): Options {
  const unknown = Object.keys(given).find((name) => !Object.hasOwn(parsers, name))
  if (unknown !== undefined)
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `there is no option ${unknown}`)
  const entries = Object.entries(parsers).map(([name, parse]) => {
    try {
      return [name, parse(given[name])]
    } catch (error) {
      const { flag, variable, range } = optionTable.find((row) => row.name === name)!
      const detail = `${flag} (${variable}): ${(error as Error).message}; allowed: ${range}`
      throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
    }
  })
  return Object.fromEntries(entries)
}
