// Connects a node to the issuer of `--oidc-issuer`. Only a node with that option loads this file, and with it jose.
// The last keys are kept in the checked text file `issuer-keys`, so that logins go on after a restart while the issuer
// is down. The file is only a cache, so a missing or damaged one is ignored.

import type { Host } from '@quorate/actors'
import { s } from '@quorate/protocol/private'
import type { TokenVerifier } from '../access/external-identity.ts'
import { IssuedTokens } from '../access/issuer/issued-tokens.ts'
import { IssuerClient, keySetOf } from '../access/issuer/issuer-client.io.ts'
import { IssuerKeys, type IssuerKeysStatus, type KeySet } from '../access/issuer/issuer-keys.ts'
import { IssuerSignIn } from '../access/issuer/sign-in.io.ts'
import type { SignIn } from '../access/issuer/sign-in.ts'
import { TokenChecker } from '../access/issuer/token-check.io.ts'
import { authorityCertificates, unusable } from '../mesh/key-pair.io.ts'
import { required } from '../observe/invariants.ts'
import type { EventLog } from '../observe/log.ts'
import type { Disk } from '../storage/disk/disk.ts'
import {
  checkedFields,
  encodeCheckedText,
  readCheckedFileSync,
  replaceFileSync,
} from '../storage/folder/checked-text.ts'
import { formatVersion } from '../storage/folder/layout.ts'
import type { ServerConfig } from './config.ts'
import { readOptionFile } from './option-file.io.ts'

export interface NodeIssuer {
  readonly verifier: TokenVerifier
  /** It is present if the node has `--oidc-client-id`. */
  readonly signIn: SignIn | undefined
  readonly keys: IssuerKeysStatus
}

export interface IssuerDependencies {
  readonly disk: Disk
  /** Its timers must not keep the process alive. */
  readonly host: Pick<Host, 'monotonicMs' | 'wallMs' | 'setTimer' | 'clearTimer'>
  readonly log: EventLog
}

/**
 * Begins to fetch the issuer's keys, and does not wait for them. Rejects with QUORATE_INVALID_ARGUMENT if a file that an
 * option names cannot be used. `config` must have an issuer.
 */
export async function openIssuer(
  config: ServerConfig,
  { disk, host, log }: IssuerDependencies,
): Promise<NodeIssuer> {
  const { oidcCa, oidcTokenFile, oidcClientId, oidcScope } = config
  const issuer = required(config.oidcIssuer, 'the node has an issuer')
  const audience = required(config.oidcAudience, 'an issuer comes with an audience')
  const ca = oidcCa === undefined ? undefined : () => readAuthorities(oidcCa)
  const token = secretReader('--oidc-token-file', oidcTokenFile)
  const clientSecret = secretReader('--oidc-client-secret-file', config.oidcClientSecretFile)
  await Promise.all([ca?.(), token?.(), clientSecret?.()])
  const client = new IssuerClient({ issuer, ca, token })
  const file = new KeysFile(disk, `${config.data}/issuer-keys`, issuer, log)
  const keys = new IssuerKeys({
    host,
    log,
    stored: file.keys,
    fetch: (done) =>
      void client.fetchKeys().then((fetched) => {
        file.store(fetched)
        done(fetched)
      }, done),
  })
  const verifierFor = (name: string): TokenVerifier => {
    const checker = new TokenChecker(issuer, name)
    return new IssuedTokens({
      clock: host,
      keys,
      check: (text, keySet, done) => void checker.check(text, keySet).then(done),
    })
  }
  const signInFor = (clientId: string): SignIn =>
    new IssuerSignIn({
      ...{ issuer, client, host, log, clientId, clientSecret, scopes: oidcScope ?? [] },
      idTokens: verifierFor(clientId),
      needsDiscovery: () => keys.hurry(),
    })
  const signIn = oidcClientId === undefined ? undefined : signInFor(oidcClientId)
  const verifier = verifierFor(audience)
  keys.start()
  return { verifier, signIn, keys }
}

async function readAuthorities(path: string): Promise<string[]> {
  const file = await readOptionFile(path, `--oidc-ca ${path}`)
  return authorityCertificates(file).certificates.map(String)
}

/** Returns a function that reads the one line of a file, or undefined if the option is not given. */
function secretReader(flag: string, path: string | undefined): (() => Promise<string>) | undefined {
  if (path === undefined) return undefined
  return async () => {
    const file = await readOptionFile(path, `${flag} ${path}`)
    const secret = file.bytes.toString().trim()
    if (/^[ -~]+$/.test(secret)) return secret
    throw unusable(file, secret === '' ? 'is empty' : 'must hold one line of ASCII characters')
  }
}

const magic = 'quorate-issuer-keys'
const fileSchema = s.inline({ issuer: s.text, keySet: s.text })

class KeysFile {
  readonly #disk: Disk
  readonly #path: string
  readonly #issuer: string
  readonly #log: EventLog
  /** The keys that the file holds for this issuer. */
  keys: KeySet | undefined
  /** The text of the last keys whose failure to be stored was logged. */
  #unsaved: string | undefined

  constructor(disk: Disk, path: string, issuer: string, log: EventLog) {
    this.#disk = disk
    this.#path = path
    this.#issuer = issuer
    this.#log = log
    try {
      const stored = checkedFields(readCheckedFileSync(disk, path), magic, fileSchema)
      if (stored?.issuer === issuer) this.keys = keySetOf(JSON.parse(stored.keySet).keys)
    } catch {
      // The next fetch replaces a file that cannot be read.
    }
  }

  /** Writes the keys unless the file has them. A failure is logged, and the next call tries again. */
  store(keys: KeySet): void {
    if (keys.text === this.keys?.text) return
    this.keys = undefined
    try {
      // If the write fails, the old file must not bring back a key that the issuer has removed.
      if (this.#disk.existsSync(this.#path)) this.#disk.removeSync(this.#path)
      const fields = { magic, formatVersion, issuer: this.#issuer, keySet: keys.text }
      replaceFileSync(this.#disk, this.#path, encodeCheckedText(fields))
      this.keys = keys
    } catch (error) {
      if (this.#unsaved !== keys.text) this.#log.warn('oidc.keys-unsaved', { error })
      this.#unsaved = keys.text
    }
  }
}
