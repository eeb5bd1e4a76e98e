// Parses and validates the options of `quorate server start`. A flag overrides its QUORATE_*
// variable, which overrides the default. An invalid value throws QUORATE_INVALID_ARGUMENT, which
// names both the flag and the variable. config-table.ts has the names and descriptions.
import { QuorateError } from '@quorate/protocol'
import { fabricNamePattern, userNamePattern } from '@quorate/protocol/private'
import { z } from 'zod'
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

export type ServerConfig = Readonly<Omit<z.infer<typeof schema>, 'peer'>> & {
  /**
   * The addresses given with `--peer`, by node id. They override the addresses in the cluster plan and the
   * metadata.
   */
  readonly peers: ReadonlyMap<string, string>
  /** True if an election timeout was given. This node then never starts an election early against a silent leader. */
  readonly isElectionTimeoutFixed: boolean
}

/** A range of IP addresses, in the terms of `BlockList.addSubnet`. A single address has a prefix of full length. */
export interface AddressRange {
  readonly address: string
  readonly prefix: number
  readonly family: 'ipv4' | 'ipv6'
}

/** Builds a zod error message that starts with the rejected value. */
const refusal = (text: string) => ({
  error: ({ input }: { readonly input?: unknown }) => `${String(input)} ${text}`,
})
const address = z.string().transform(addressFrom)
/**
 * The schema of a boolean option. Its value is a string if it comes from an environment variable, and a boolean if
 * it comes from a flag.
 */
const toggle = z.preprocess(
  (value) =>
    value === 'true' || value === '1' ? true : value === 'false' || value === '0' ? false : value,
  z.boolean(refusal('is neither true nor false')),
)
const wholeNumber = (min: number, max: number) =>
  z.preprocess(
    (value) => (typeof value === 'string' && /^\d+$/.test(value) ? Number(value) : value),
    z
      .int(refusal('is not a whole number'))
      .min(min, refusal('is too small'))
      .max(max, refusal('is too large')),
  )
const repeated = z.union([z.array(z.string()), z.string().transform((text) => text.split(','))])
/** A variable is easily given a key instead of its path, and a later error would then show the key. */
const filePath = z
  .string()
  .min(1, 'must not be empty')
  .refine(
    (text) => !/-----BEGIN|^LS0tLS1CRUdJTi|\n/.test(text),
    "takes a file's path, not its content",
  )

const schema = z.strictObject({
  data: z.string({ error: 'must be given' }).min(1),
  /** The address to listen on. Without a fabric, the default is this node's address in its cluster plan. */
  listen: address.optional(),
  /** The address that clients and peers should connect to. The default is the address that the node listens on. */
  advertise: address
    .refine(({ port }) => port > 0, 'needs a port above 0')
    .transform(({ host, port }) => formatAddress(host, port))
    .optional(),
  /** The address of the HTTP door, or undefined if the node serves no HTTP. */
  http: z
    .string()
    .default('127.0.0.1:8222')
    .transform((text, context) => (text === 'off' ? undefined : addressFrom(text, context))),
  peer: repeated.transform(peersOf).default(new Map()),
  zone: z.string().regex(zonePattern, refusal('is not a valid name')).optional(),
  autoCreateTopics: toggle.default(false),
  insecure: toggle.default(false),
  tlsCert: filePath.optional(),
  tlsKey: filePath.optional(),
  /** The addresses of the reverse proxies in front of the HTTP door. */
  httpProxy: repeated.transform(rangesOf).default([]),
  /** The URLs under which browsers reach the HTTP door by a name other than the advertised host. */
  httpUrl: repeated.transform(urlsOf).default([]),
  /** The URLs of the NATS servers, which may contain a password. It is absent unless the node uses a fabric. */
  fabric: repeated.superRefine(checkFabricUrls).optional(),
  fabricCreds: filePath.optional(),
  fabricCa: filePath.optional(),
  fabricCert: filePath.optional(),
  fabricKey: filePath.optional(),
  fabricTlsFirst: toggle.optional(),
  fabricName: z.string().regex(fabricNamePattern, refusal('is not a valid name')).optional(),
  fabricUser: z.string().regex(userNamePattern, refusal('is not a user name')).optional(),
  logLevel: z.enum(logLevels).default('info'),
  levelMax: wholeNumber(firstLevel, latestLevel).default(latestLevel),
  heartbeatMs: wholeNumber(10, 10_000).default(100),
  electionTimeoutMinMs: wholeNumber(50, 60_000).default(600),
  electionTimeoutMaxMs: wholeNumber(50, 120_000).default(900),
  scrubBytesPerSecond: wholeNumber(65_536, 1_073_741_824).default(4_194_304),
  scrubCycleMs: wholeNumber(1000, 1_209_600_000).default(86_400_000),
  diskReserveBytes: wholeNumber(0, 1_099_511_627_776).default(268_435_456),
  degradeDiskBytes: wholeNumber(0, 1_099_511_627_776).optional(),
  degradeMemoryBytes: wholeNumber(0, 1_099_511_627_776).optional(),
  degradeLagMs: wholeNumber(0, 86_400_000).default(60_000),
})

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
  const parsed = schema.safeParse(given)
  if (!parsed.success) throw invalid(parsed.error.issues[0]!)
  const { peer, listen, advertise, http, ...rest } = parsed.data
  const isElectionTimeoutFixed =
    given['electionTimeoutMinMs'] !== undefined || given['electionTimeoutMaxMs'] !== undefined
  const config: ServerConfig = {
    ...rest,
    listen,
    advertise,
    http,
    peers: peer,
    isElectionTimeoutFixed,
  }
  checkRelations(config)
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

function checkFabricUrls(urls: readonly string[], context: z.RefinementCtx): void {
  try {
    parseFabricUrls(urls)
  } catch (error) {
    context.addIssue({ code: 'custom', message: (error as QuorateError).message })
  }
}

function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::'
}

function addressFrom(text: string, context: z.RefinementCtx): HostAndPort {
  try {
    return parseGivenAddress(text)
  } catch {
    context.addIssue({ code: 'custom', message: `${text} is not host:port` })
    return z.NEVER
  }
}

function peersOf(texts: readonly string[], context: z.RefinementCtx): Map<string, string> {
  const peers = new Map<string, string>()
  for (const text of texts) {
    const parts = /^([A-Za-z0-9-]{1,32})=(.+)$/.exec(text)
    const found = parts === null ? undefined : address.safeParse(parts[2])
    if (parts === null || found?.success !== true || found.data.port === 0) {
      context.addIssue({ code: 'custom', message: `${text} is not ID=host:port` })
      return z.NEVER
    }
    if (peers.has(parts[1]!)) {
      context.addIssue({ code: 'custom', message: `node ${parts[1]} is given twice` })
      return z.NEVER
    }
    peers.set(parts[1]!, formatAddress(found.data.host, found.data.port))
  }
  return peers
}

function rangesOf(texts: readonly string[], context: z.RefinementCtx): AddressRange[] {
  return texts.map((text) => {
    const [, address = '', length] = /^([^/]*)(?:\/(\d{1,3}))?$/.exec(text.trim()) ?? []
    const [family, bits] = address.includes(':')
      ? (['ipv6', 128] as const)
      : (['ipv4', 32] as const)
    const prefix = length === undefined ? bits : Number(length)
    if (z[family]().safeParse(address).success && prefix <= bits) return { address, prefix, family }
    context.addIssue({ code: 'custom', message: `${text} is not an IP address or a CIDR range` })
    return z.NEVER
  })
}

function urlsOf(texts: readonly string[], context: z.RefinementCtx): string[] {
  return texts.map((text) => {
    const url = /^https?:\/\/[^*@\s]+$/i.test(text.trim()) ? URL.parse(text) : null
    if (url !== null) return url.href
    // The text is not repeated if it may contain a password.
    const given = text.includes('@') ? 'a URL with a login' : text
    context.addIssue({
      code: 'custom',
      message: `${given} is not the http or https URL of one host`,
    })
    return z.NEVER
  })
}

function invalid(issue: z.core.$ZodIssue): QuorateError {
  const option = optionTable.find(({ name }) => name === issue.path[0])
  const where = option === undefined ? '' : `${option.flag} (${option.variable}): `
  const range = option === undefined ? '' : `; allowed: ${option.range}`
  return new QuorateError('QUORATE_INVALID_ARGUMENT', `${where}${issue.message}${range}`)
}
