// Holds the certificate that a node presents to new connections and the authorities of `--client-ca`, and reloads them
// when their files change. The files are read by path and compared by content, which also notices a swapped symbolic
// link, as in a Kubernetes volume. A file that cannot be used never replaces what is loaded.

import { createHash, type X509Certificate } from 'node:crypto'
import { stat } from 'node:fs/promises'
import {
  authorityCertificates,
  commonName,
  isAuthority,
  type KeyPair,
  keyPairOf,
  unusable,
  verifyingClients,
} from '../mesh/key-pair.io.ts'
import type { Certificate } from '../mesh/network.ts'
import type { EventLog } from '../observe/log.ts'
import { certificatePath } from '../storage/folder/layout.ts'
import type { ServerConfig } from './config.ts'
import { readOptionFile } from './option-file.io.ts'

type Paths = Pick<ServerConfig, 'data'> &
  Partial<Pick<ServerConfig, 'tlsCert' | 'tlsKey' | 'clientCa'>>

const reloadIntervalMs = 10_000

export class CertificateFiles {
  readonly #paths: Paths
  readonly #log: EventLog
  readonly #hosts: ReadonlySet<string>
  #pair: KeyPair | undefined
  /** The hash of the files from which the current pair was loaded. */
  #loadedHash = ''
  #authorities: { readonly bytes: Buffer; readonly certificates: X509Certificate[] } | undefined
  /** The pair, combined with the authorities if there are any. */
  #current: Certificate | undefined
  /** The failures of the last reload. They are not logged again until the files have been usable in between. */
  #failures: readonly string[] = []

  private constructor(paths: Paths, advertisedHosts: readonly string[], log: EventLog) {
    this.#paths = paths
    this.#hosts = new Set(advertisedHosts)
    this.#log = log
  }

  /**
   * Loads the files of `--tls-cert` and `--tls-key`, or else `tls.pem` in the data directory if it exists. Rejects with
   * QUORATE_INVALID_ARGUMENT if they cannot be used. An expired certificate is loaded, because nodes do not verify
   * each other's, and the cluster should keep this node.
   */
  static async open(
    paths: Paths,
    advertisedHosts: readonly string[],
    log: EventLog,
  ): Promise<CertificateFiles> {
    const files = new CertificateFiles(paths, advertisedHosts, log)
    await files.#loadPair()
    await files.#loadAuthorities()
    return files
  }

  /** The certificate for new connections. Once there is one, there always is. */
  get current(): Certificate | undefined {
    return this.#current
  }

  /** Reloads the files every 10 seconds. The timer does not keep the process alive. */
  watch(): void {
    setTimeout(() => this.reload().then(() => this.watch()), reloadIntervalMs).unref()
  }

  /** Switches to the files that have changed and can be used. It never rejects. */
  async reload(): Promise<void> {
    const failures: string[] = []
    const failed = ({ message }: Error): void => {
      if (!this.#failures.includes(message))
        this.#log.error('tls.reload-failed', { reason: message })
      failures.push(message)
    }
    await this.#loadPair().catch(failed)
    await this.#loadAuthorities().catch(failed)
    this.#failures = failures
  }

  async #loadAuthorities(): Promise<void> {
    const { clientCa: path, data } = this.#paths
    if (path === undefined) return
    const name = `--client-ca ${path}`
    if (this.#pair === undefined)
      throw unusable(
        { name },
        `needs a certificate for the node itself, and there is no tls.pem in ${data}; give --tls-cert`,
      )
    const file = await readOptionFile(path, name)
    if (this.#authorities?.bytes.equals(file.bytes)) return
    const { certificates: all, warnings } = authorityCertificates(file)
    const certificates = all.filter(isAuthority)
    this.#current = verifyingClients(this.#pair, certificates)
    this.#authorities = { bytes: file.bytes, certificates }
    const authorities = certificates.map(({ subject }) => commonName(subject))
    this.#log.info('tls.client-ca-loaded', { file: path, authorities })
    for (const reason of warnings) this.#log.warn('tls.certificate-skipped', { reason })
  }

  async #loadPair(): Promise<void> {
    const { data, tlsCert, tlsKey } = this.#paths
    const path = tlsCert ?? certificatePath(data)
    const isOptional = tlsCert === undefined && this.#pair === undefined
    if (isOptional && (await isMissing(path))) return
    const certificate = await readOptionFile(
      path,
      tlsCert === undefined ? path : `--tls-cert ${path}`,
    )
    const key =
      tlsKey === undefined ? certificate : await readOptionFile(tlsKey, `--tls-key ${tlsKey}`)
    const hash = createHash('sha256').update(certificate.bytes).update(key.bytes).digest('hex')
    if (hash === this.#loadedHash) return
    const pair = keyPairOf(certificate, key)
    const reason = whyNotValidNow(pair)
    if (reason !== undefined && this.#pair !== undefined && !whyNotValidNow(this.#pair))
      throw unusable(certificate, `holds a certificate that ${reason}`)
    this.#current = this.#authorities
      ? verifyingClients(pair, this.#authorities.certificates)
      : pair
    this.#pair = pair
    this.#loadedHash = hash
    this.#log.info('tls.loaded', { file: path, expires: new Date(pair.expiresMs).toISOString() })
    if (reason !== undefined) this.#log.warn('tls.not-valid', { file: path, reason })
    for (const reason of pair.warnings) this.#log.warn('tls.certificate-skipped', { reason })
    for (const host of this.#hosts)
      if (!pair.names(host)) this.#log.warn('tls.host-not-named', { file: path, host })
  }
}

function whyNotValidNow({ validFromMs, expiresMs }: KeyPair): string | undefined {
  if (Date.now() < validFromMs) return `is not valid before ${new Date(validFromMs).toISOString()}`
  return Date.now() > expiresMs ? `expired at ${new Date(expiresMs).toISOString()}` : undefined
}

function isMissing(path: string): Promise<boolean> {
  return stat(path).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOENT',
  )
}
