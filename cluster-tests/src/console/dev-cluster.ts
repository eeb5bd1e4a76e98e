// Runs `quorate dev` with three nodes on free ports, for the browser tests and the screenshots of the console.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import {
  disownProcess,
  ownProcess,
  quorate,
  quorateScript,
  temporaryFolder,
  waitUntil,
} from 'quorate/laboratory'

interface DevFile {
  readonly console: string
  readonly nodes: readonly {
    readonly id: string
    readonly nats: string
    readonly http: string
    readonly kafka: string
  }[]
}

export class DevCluster {
  readonly folder: string = temporaryFolder('console')
  #process: ChildProcess | undefined

  get #path(): string {
    return join(this.folder, 'data', 'dev.json')
  }

  get file(): DevFile {
    return JSON.parse(readFileSync(this.#path, 'utf8'))
  }

  get servers(): string[] {
    return this.file.nodes.map(({ nats }) => nats)
  }

  /** Starts the cluster, or restarts it with its data. The nodes' clocks are `behindMs` slow. */
  async start(behindMs = 0): Promise<void> {
    await this.#end()
    const slowClock = `const now=Date.now;Date.now=()=>now()-${behindMs}`
    const preload = `--import=data:text/javascript,${encodeURIComponent(slowClock)}`
    const options = ['--data', join(this.folder, 'data'), '--port', '0', '--http-port', '0']
    const child = spawn(process.execPath, [quorateScript, 'dev', ...options, '--kafka', '0'], {
      stdio: ['ignore', 'ignore', 'pipe'],
      env: { ...process.env, ...(behindMs > 0 && { NODE_OPTIONS: preload }) },
    })
    let printed = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      printed += text
    })
    ownProcess(child.pid!)
    this.#process = child
    await waitUntil('quorate dev is ready', () => existsSync(this.#path), {
      timeoutMs: 60_000,
      explain: async () => printed,
    })
  }

  /** Runs a client command against the cluster, and returns its output. Rejects if the command fails. */
  async run(words: readonly string[], input = ''): Promise<string> {
    const environment = { QUORATE_SERVER: this.servers.join(',') }
    const { exitCode, stdout, stderr } = await quorate(words, { environment, input })
    if (exitCode !== 0) throw new Error(`quorate ${words.join(' ')}: ${stderr}`)
    return stdout
  }

  async stop(): Promise<void> {
    await this.#end()
    rmSync(this.folder, { recursive: true, force: true })
  }

  async #end(): Promise<void> {
    const child = this.#process
    if (child === undefined) return
    this.#process = undefined
    if (child.exitCode === null && child.kill('SIGTERM')) await once(child, 'exit')
    disownProcess(child.pid!)
    rmSync(this.#path, { force: true })
  }
}
