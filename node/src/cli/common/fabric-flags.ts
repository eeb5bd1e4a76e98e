// The flags that say how to reach a fabric, which the commands that connect share with `quorate dev`. Every run of the
// command line loads this file, so it must not import anything heavy.
import { Option } from 'commander'
import { UsageError } from './errors.ts'

export interface FabricFlags {
  /** The URLs of NATS servers, separated by commas. */
  readonly fabric: string
  readonly fabricCreds?: string | undefined
  readonly fabricCa?: string | undefined
  readonly fabricName?: string | undefined
}

export const fabricFlagTable = [
  { name: 'fabric', flag: '--fabric', variable: 'QUORATE_FABRIC' },
  { name: 'fabricCreds', flag: '--fabric-creds', variable: 'QUORATE_FABRIC_CREDS' },
  { name: 'fabricCa', flag: '--fabric-ca', variable: 'QUORATE_FABRIC_CA' },
  { name: 'fabricName', flag: '--fabric-name', variable: 'QUORATE_FABRIC_NAME' },
] as const

/** What to do when a NATS server has refused the credentials. */
export const natsLoginAdvice =
  'check --fabric-creds, or the login in QUORATE_FABRIC; these log in to NATS, not to quorate'

/** Returns the four options. The help of `--fabric` mentions the others, so they need no lines of their own. */
export function fabricOptions(purpose: string): Option[] {
  const others = 'goes with --fabric-creds FILE, --fabric-ca FILE and --fabric-name NAME'
  return [
    new Option('--fabric <urls>', `${purpose}; ${others}`),
    new Option('--fabric-creds <file>', 'log in to NATS with this .creds file').hideHelp(),
    new Option('--fabric-ca <file>', "trust this authority for NATS's certificate").hideHelp(),
    new Option('--fabric-name <name>', 'the name of the cluster on the fabric').hideHelp(),
  ]
}

/** Merges the flags with their variables in `environment`. Returns undefined if neither names a fabric. */
export function fabricFlagsOf(
  flags: Partial<FabricFlags>,
  environment: Readonly<Record<string, string | undefined>> = {},
): FabricFlags | undefined {
  const merged: { -readonly [Name in keyof FabricFlags]?: string | undefined } = {}
  for (const { name, flag, variable } of fabricFlagTable) {
    merged[name] = flags[name] ?? (environment[variable] || undefined)
    if (merged.fabric === undefined && flags[name] !== undefined) {
      throw new UsageError(`${flag} needs --fabric`)
    }
  }
  if (flags.fabric?.includes('@')) {
    throw new UsageError(
      '--fabric must not contain credentials, because other users of this machine can see the command line; use --fabric-creds FILE, or put the URL into QUORATE_FABRIC',
    )
  }
  const { fabric } = merged
  return fabric === undefined ? undefined : { ...merged, fabric }
}

/** Returns the words of a command line that has these flags. */
export function fabricWords(flags: Partial<FabricFlags>): string[] {
  return fabricFlagTable.flatMap(({ name, flag }) => {
    const value = flags[name]
    return value === undefined ? [] : [flag, value]
  })
}
