// A real PostgreSQL of its own for a test or a long run: in a temporary folder, on loopback, behind a
// password that nobody else knows. It never touches a server that the machine runs.
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { chownSync, existsSync, globSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { Client, Pool, type PoolConfig } from 'pg'
import { disownProcess, ownProcess, temporaryFolder, waitUntil } from 'quorate/laboratory'

const run = promisify(execFile)
const missing = 'PostgreSQL is not installed (Debian: apt-get install postgresql)'

/** Debian keeps the server's programs off the path. */
const programs = [
  ...globSync('/usr/lib/postgresql/*/bin').sort().reverse(),
  ...(process.env['PATH'] ?? '').split(delimiter),
].find((folder) => ['initdb', 'postgres'].every((name) => existsSync(join(folder, name))))

export function isPostgresInstalled(): boolean {
  return programs !== undefined
}

export class PostgresServer implements AsyncDisposable {
  readonly port: number
  readonly #password: string
  readonly #folder = temporaryFolder('postgres')
  readonly #pools: Pool[] = []
  #settings: readonly string[] = []
  #child: ChildProcess | undefined

  private constructor(port: number, password: string = randomUUID()) {
    this.port = port
    this.#password = password
  }

  /** Each of the `settings` has the form `name=value`. */
  static async start(settings: readonly string[] = []): Promise<PostgresServer> {
    if (programs === undefined) throw new Error(missing)
    const server = new PostgresServer(await freePort())
    server.#settings = settings
    await server.#start(programs).catch(async (error: unknown) => {
      await server.stop()
      throw error
    })
    return server
  }

  /** The environment that points `new Pool()` and the PostgreSQL tools at this server. */
  get environment(): Record<string, string> {
    const place = { PGHOST: '127.0.0.1', PGPORT: String(this.port), PGSSLMODE: 'disable' }
    return { ...place, PGUSER: 'quorate', PGPASSWORD: this.#password, PGDATABASE: 'postgres' }
  }

  pool(config: PoolConfig = {}): Pool {
    // Connections that rest in the pool break when the server stops.
    const pool = new Pool({ ...this.#config, ...config }).on('error', () => {})
    this.#pools.push(pool)
    return pool
  }

  /** Restores a dump of the database `postgres` as a new one. */
  async copyTo(database: string): Promise<void> {
    const options = { env: this.environment }
    const dump = join(this.#folder, 'dump')
    await run(join(programs!, 'pg_dump'), ['--format=custom', '--file', dump], options)
    await run(join(programs!, 'createdb'), [database], options)
    await run(join(programs!, 'pg_restore'), ['--dbname', database, dump], options)
  }

  /** Starts a physical copy: an independent server, as from a disk image, or a standby of this one. */
  async clone(kind: 'independent' | 'standby'): Promise<PostgresServer> {
    const copy = new PostgresServer(await freePort(), this.#password)
    const owner = ownerOfServer()
    if (owner) chownSync(copy.#folder, owner.uid, owner.gid)
    const words = ['--pgdata=data', '--checkpoint=fast', '--no-sync', '--no-manifest']
    if (kind === 'standby') words.push('--write-recovery-conf')
    const options = { ...owner, cwd: copy.#folder, env: this.environment }
    try {
      await run(join(programs!, 'pg_basebackup'), words, options)
      await copy.launch()
    } catch (error) {
      await copy.stop()
      throw error
    }
    return copy
  }

  /** Ends it without a checkpoint. */
  async crash(): Promise<void> {
    if (this.#child?.kill('SIGQUIT')) await once(this.#child, 'exit')
  }

  async stop(): Promise<void> {
    for (const pool of this.#pools.splice(0)) if (!pool.ending) void pool.end()
    await this.crash()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  get #config(): PoolConfig {
    const place = { host: '127.0.0.1', port: this.port, ssl: false }
    return { ...place, user: 'quorate', password: this.#password, database: 'postgres' }
  }

  async #start(folder: string): Promise<void> {
    const owner = ownerOfServer()
    const secret = join(this.#folder, 'password')
    writeFileSync(secret, this.#password)
    if (owner) for (const path of [this.#folder, secret]) chownSync(path, owner.uid, owner.gid)
    const options = { ...owner, cwd: this.#folder, env: { LC_ALL: 'C' } }
    const access = ['--username=quorate', '--auth=md5', `--pwfile=${secret}`]
    await run(join(folder, 'initdb'), ['--no-sync', '--encoding=UTF8', ...access, 'data'], options)
    await this.launch()
  }

  /** Starts the server, or restarts it after `crash`. */
  async launch(): Promise<void> {
    const options = { ...ownerOfServer(), cwd: this.#folder, env: { LC_ALL: 'C' } }
    // Nothing here cuts its power, so it need not sync.
    const words = ['-D', 'data', '-h', '127.0.0.1', '-p', String(this.port), '-k', '', '-F']
    words.push(...this.#settings.map((setting) => `--${setting}`))
    const child = spawn(join(programs!, 'postgres'), words, options)
    this.#child = child
    ownProcess(child.pid!)
    child.once('exit', () => disownProcess(child.pid!))
    let log = ''
    child.stderr.on('data', (text) => {
      log = `${log}${text}`.slice(-2000)
    })
    const answers = async (): Promise<boolean> => {
      if (!/ready to accept (?:read-only )?connections/.test(log)) return false
      const client = new Client(this.#config)
      await client.connect()
      await client.end()
      return true
    }
    await waitUntil('PostgreSQL answers', answers, { timeoutMs: 30_000, explain: () => log })
  }
}

/** PostgreSQL does not run as root. */
export function ownerOfServer(): { uid: number; gid: number } | undefined {
  if (process.getuid?.() !== 0) return undefined
  const id = (kind: string): number => Number(execFileSync('id', [kind, 'nobody']))
  return { uid: id('-u'), gid: id('-g') }
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}
