// The flags that say how to reach a fabric, which the commands that connect share with `quorate dev`. Every run of the
// command line loads this file, so it must not import anything heavy.

import type { NatsSettings } from '@quorate/node/fabric/fabric-target'
import { Option } from 'commander'
import { UsageError } from './errors.ts'

export interface FabricFlags extends NatsSettings {
  /** The URLs of NATS servers, separated by commas. */
  readonly fabric: string
  readonly fabricName?: string | undefined
}

export const fabricFlagTable = [
  { name: 'fabric', flag: '--fabric', variable: 'QUORATE_FABRIC' },
  { name: 'fabricCreds', flag: '--fabric-creds', variable: 'QUORATE_FABRIC_CREDS' },
  { name: 'fabricCa', flag: '--fabric-ca', variable: 'QUORATE_FABRIC_CA' },
  { name: 'fabricCert', flag: '--fabric-cert', variable: 'QUORATE_FABRIC_CERT' },
  { name: 'fabricKey', flag: '--fabric-key', variable: 'QUORATE_FABRIC_KEY' },
  { name: 'fabricTlsFirst', flag: '--fabric-tls-first', variable: 'QUORATE_FABRIC_TLS_FIRST' },
  { name: 'fabricName', flag: '--fabric-name', variable: 'QUORATE_FABRIC_NAME' },
] as const

/** What to do when a NATS server has refused the credentials. */
export const natsLoginAdvice =
  'use --fabric-creds FILE, or a URL with a login in QUORATE_FABRIC and no --fabric; these log in to NATS, not to quorate'

/** `quorate dev` ignores the variables, so that it never starts a cluster on a fabric that is meant for other commands. */
export const devLoginAdvice =
  'quorate dev logs in to NATS only with --fabric-creds FILE or --fabric-cert FILE, and not with a password or a token'

/** Returns the options. The help of `--fabric` mentions the others, so they need no lines of their own. */
export function fabricOptions(purpose: string): Option[] {
  const others =
    'goes with --fabric-creds, --fabric-ca, --fabric-cert, --fabric-key, --fabric-tls-first and --fabric-name'
  return [
    new Option('--fabric <urls>', `${purpose}; ${others}`),
    new Option('--fabric-creds <file>', 'log in to NATS with this .creds file').hideHelp(),
    new Option('--fabric-ca <file>', "trust this authority for NATS's certificate").hideHelp(),
    new Option('--fabric-cert <file>', 'show this client certificate to NATS').hideHelp(),
    new Option('--fabric-key <file>', 'the private key of --fabric-cert').hideHelp(),
    new Option('--fabric-tls-first', 'begin with TLS, for NATS with handshake_first').hideHelp(),
    new Option('--fabric-name <name>', 'the name of the cluster on the fabric').hideHelp(),
  ]
}

/** Merges the flags with their variables in `environment`. Returns undefined if neither names a fabric. */
export function fabricFlagsOf(
  flags: Partial<FabricFlags>,
  environment: Readonly<Record<string, string | undefined>> = {},
): FabricFlags | undefined {
  const merged: { -readonly [Name in keyof FabricFlags]?: string | boolean | undefined } = {}
  for (const { name, flag, variable } of fabricFlagTable) {
    merged[name] = flags[name] ?? (environment[variable] || undefined)
    if (merged.fabric === undefined && flags[name] !== undefined) {
      throw new UsageError(`${flag} needs --fabric`)
    }
  }
  if (flags.fabric?.includes('@')) {
    throw new UsageError(
      '--fabric must not contain credentials, because other users of this machine can see the command line; use --fabric-creds FILE, or put the URL into QUORATE_FABRIC and leave out --fabric',
    )
  }
  if (merged.fabric === undefined) return undefined
  return { ...merged, fabricTlsFirst: isTlsFirst(merged.fabricTlsFirst) } as FabricFlags
}

function isTlsFirst(given: string | boolean | undefined): boolean | undefined {
  if (typeof given !== 'string') return given
  if (/^(?:true|1|false|0)$/.test(given)) return given === 'true' || given === '1'
  throw new UsageError(
    `QUORATE_FABRIC_TLS_FIRST must be true or false, not ${JSON.stringify(given)}`,
  )
}

/** Returns the words of a command line that has these flags. */
export function fabricWords(flags: Partial<FabricFlags>): string[] {
  return fabricFlagTable.flatMap(({ name, flag }) => {
    const value = flags[name]
    if (typeof value === 'string') return [flag, value]
    return value === true ? [flag] : []
  })
}
