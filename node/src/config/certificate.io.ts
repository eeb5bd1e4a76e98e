// Holds the certificate that a node presents to new connections, and reloads it when its files change. The files are
// read by path and compared by content, which also notices a swapped symbolic link, as in a Kubernetes volume. A pair
// that cannot be used never replaces the current one.

import { createHash } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { type KeyPair, keyPairOf, type PemFile, unusable } from '../mesh/key-pair.io.ts'
import type { Certificate } from '../mesh/network.ts'
import type { EventLog } from '../observe/log.ts'
import { certificatePath } from '../storage/folder/layout.ts'
import type { ServerConfig } from './config.ts'

type Paths = Pick<ServerConfig, 'data'> & Partial<Pick<ServerConfig, 'tlsCert' | 'tlsKey'>>

const reloadIntervalMs = 10_000
const fileBytesMax = 1024 * 1024

export class CertificateFiles {
  readonly #paths: Paths
  readonly #log: EventLog
  readonly #hosts: ReadonlySet<string>
  #pair: KeyPair | undefined
  /** The hash of the files from which the current pair was loaded. */
  #loadedHash = ''
  /** The last failure that was logged. It is not logged again until the files have been usable in between. */
  #failure: string | undefined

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
    await files.#load()
    return files
  }

  /** The certificate for new connections. Once there is one, there always is. */
  get current(): Certificate | undefined {
    return this.#pair
  }

  /** Reloads the files every 10 seconds. The timer does not keep the process alive. */
  watch(): void {
    setTimeout(() => this.reload().then(() => this.watch()), reloadIntervalMs).unref()
  }

  /** Switches to the pair in the files if it has changed and can be used. It never rejects. */
  async reload(): Promise<void> {
    try {
      await this.#load()
      this.#failure = undefined
    } catch (error) {
      const reason = (error as Error).message
      if (reason !== this.#failure) this.#log.error('tls.reload-failed', { reason })
      this.#failure = reason
    }
  }

  async #load(): Promise<void> {
    const { data, tlsCert, tlsKey } = this.#paths
    const path = tlsCert ?? certificatePath(data)
    const isOptional = tlsCert === undefined && this.#pair === undefined
    if (isOptional && (await isMissing(path))) return
    const certificate = await read(path, tlsCert === undefined ? path : `--tls-cert ${path}`)
    const key = tlsKey === undefined ? certificate : await read(tlsKey, `--tls-key ${tlsKey}`)
    const hash = createHash('sha256').update(certificate.bytes).update(key.bytes).digest('hex')
    if (hash === this.#loadedHash) return
    const pair = keyPairOf(certificate, key)
    const reason = whyNotValidNow(pair)
    if (reason !== undefined && this.#pair !== undefined && !whyNotValidNow(this.#pair))
      throw unusable(certificate, `holds a certificate that ${reason}`)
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

async function read(path: string, name: string): Promise<PemFile> {
  const failed = ({ code }: NodeJS.ErrnoException): never => {
    if (code === 'ENOENT') throw unusable({ name }, 'does not exist')
    const why = code === 'EACCES' ? 'by the user that runs the node' : `(${code})`
    throw unusable({ name }, `cannot be read ${why}`)
  }
  const found = await stat(path).catch(failed)
  if (!found.isFile()) throw unusable({ name }, 'is not a regular file')
  if (found.size > fileBytesMax) throw unusable({ name }, 'is larger than 1 MiB')
  return { name, bytes: await readFile(path).catch(failed) }
}
