// Serves the console, which is one page and a few files with hashed names. They are read and compressed when a browser
// first asks for one, and then kept in memory. A request only ever selects from that list, and never names a path on
// the disk.

import { readdir, readFile, stat } from 'node:fs/promises'
import { extname, join } from 'node:path'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import type { ApiAnswer } from './statuses.ts'

interface ConsoleFile {
  readonly type: string
  readonly bytes: Uint8Array
  readonly compressed: Uint8Array
}

const plainText = 'text/plain; charset=utf-8'
const mediaTypes: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
}
const securityHeaders = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
}
const notBuilt =
  'The console has not been built. Run "npm run build -w console" in the repository, and reload this page.\n'

export class ConsoleFiles {
  readonly #folder: string
  /** The files by their path in a URL, as they were when the page had this modification time. */
  #loaded:
    | { readonly builtMs: number; readonly files: Promise<Map<string, ConsoleFile>> }
    | undefined

  constructor(folder = join(import.meta.dirname, '../../../public')) {
    this.#folder = folder
  }

  /** Answers a request for `/` or for a file below `/assets/`. */
  async answer(path: string, acceptEncoding = ''): Promise<ApiAnswer> {
    const files = await this.#files(path === '/')
    const file = files?.get(path)
    if (file === undefined) {
      return pageText(404, files === undefined ? notBuilt : 'The console has no such file.\n')
    }
    const isCompressed = /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(acceptEncoding)
    const headers = {
      ...securityHeaders,
      'content-type': file.type,
      'cache-control': path === '/' ? 'no-cache' : 'public, max-age=31536000, immutable',
      vary: 'accept-encoding',
      ...(isCompressed && { 'content-encoding': 'gzip' }),
    }
    return { status: 200, headers, body: isCompressed ? file.compressed : file.bytes }
  }

  /** Returns undefined if the console is not built. If `refresh` is true, it notices a new build. */
  async #files(refresh: boolean): Promise<Map<string, ConsoleFile> | undefined> {
    try {
      if (refresh || this.#loaded === undefined) {
        const builtMs = (await stat(join(this.#folder, 'index.html'))).mtimeMs
        if (this.#loaded?.builtMs !== builtMs) this.#loaded = { builtMs, files: this.#read() }
      }
      return await this.#loaded.files
    } catch (error) {
      this.#loaded = undefined
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw error
    }
  }

  async #read(): Promise<Map<string, ConsoleFile>> {
    const assets = await readdir(join(this.#folder, 'assets'), { withFileTypes: true })
    const names = assets.filter((entry) => entry.isFile()).map(({ name }) => `assets/${name}`)
    const files = new Map<string, ConsoleFile>()
    for (const name of ['index.html', ...names]) {
      const bytes = await readFile(join(this.#folder, name))
      const type = mediaTypes[extname(name)] ?? 'application/octet-stream'
      const compressed = await promisify(gzip)(bytes)
      files.set(name === 'index.html' ? '/' : `/${name}`, { type, bytes, compressed })
    }
    return files
  }
}

export function pageText(status: number, text: string): ApiAnswer {
  const headers = { ...securityHeaders, 'content-type': plainText, 'cache-control': 'no-store' }
  return { status, headers, body: Buffer.from(text) }
}
