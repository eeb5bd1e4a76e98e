// Runs a stock NATS server as a child process on free loopback ports. It is controlled like a node: it can be killed,
// frozen with SIGSTOP, and restarted on the same ports.
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { LocalNode } from './local-node.ts'
import { signalProcess } from './own-processes.ts'
import { waitUntil } from './wait-until.ts'

export interface NatsServerOptions {
  /** The path of the `nats-server` program, or a name to look up in `PATH`. */
  readonly program: string
  /** Whether JetStream is enabled. Defaults to false. */
  readonly jetStream?: boolean
  /** The text of the configuration file, such as `max_payload: 64KB`. Paths in it must be absolute. */
  readonly configuration?: string
}

const logCharactersMax = 2_000
/**
 * Ends the server when this process ends, even by SIGKILL. A background shell waits until descriptor 3, which
 * `LocalNode` connects to this process, is closed. It then kills its process group, which only the server shares.
 */
const endWithParent = '(read -r line <&3; kill -s KILL 0) & exec "$@"'

export class NatsServer extends LocalNode {
  /** Starts a single server with its files in `folder`, and resolves when it accepts connections. */
  static async start(folder: string, options: NatsServerOptions): Promise<NatsServer> {
    const [port, httpPort] = (await freePorts(2)) as [number, number]
    const server = NatsServer.prepare('s1', folder, { port, httpPort }, options)
    await server.restart()
    return server
  }

  /** Writes the server's configuration file, but does not start it. `flags` are further command-line options. */
  static prepare(
    id: string,
    folder: string,
    { port, httpPort }: { readonly port: number; readonly httpPort: number },
    { program, jetStream = false, configuration = '' }: NatsServerOptions,
    flags: readonly string[] = [],
  ): NatsServer {
    const data = resolve(folder)
    const file = join(data, 'server.conf')
    mkdirSync(data, { recursive: true })
    writeFileSync(file, `server_name: ${id}\n${configuration}\n`)
    const command = [
      ...['/bin/sh', '-c', endWithParent, 'sh'],
      basename(program) === program ? program : resolve(program),
      ...['-c', file, '-a', '127.0.0.1', '-p', String(port), '-m', String(httpPort)],
      ...['--ports_file_dir', data],
      ...(jetStream ? ['-js', '-sd', join(data, 'store')] : []),
      ...flags,
    ]
    return new NatsServer({
      id,
      address: `127.0.0.1:${port}`,
      http: `127.0.0.1:${httpPort}`,
      data,
      command,
      environment: { PATH: process.env['PATH'] ?? '' },
      logFile: join(data, 'server.log'),
    })
  }

  get url(): string {
    return `nats://${this.address}`
  }

  /** Starts a server that is not running, and resolves when it accepts connections. */
  async restart(): Promise<void> {
    this.start()
    const explain = (): string => this.lastWords().slice(-logCharactersMax)
    const isSettled = async (): Promise<boolean> => !this.running || (await this.ready())
    await waitUntil(`NATS server ${this.id} is ready`, isSettled, { explain })
    if (!this.running) throw new Error(`the NATS server did not start: ${explain()}`)
  }

  /** The server writes a file with its ports when it listens on all of them. */
  override async ready(): Promise<boolean> {
    return readdirSync(this.data).some((name) => name.endsWith(`_${this.pid}.ports`))
  }

  override async ended(timeoutMs?: number): Promise<void> {
    const { pid } = this
    await super.ended(timeoutMs)
    // The background shell of `endWithParent` is all that is left of the process group.
    if (pid !== undefined) signalProcess(-pid, 'SIGKILL')
  }

  override async stop(): Promise<void> {
    if (this.running) this.signal('SIGKILL')
    await this.ended()
  }

  /** Returns one of the server's monitoring pages, such as `varz` or `connz?subs=1`. */
  async monitor<Page>(page: string): Promise<Page> {
    return (await (await fetch(`http://${this.http}/${page}`)).json()) as Page
  }
}
