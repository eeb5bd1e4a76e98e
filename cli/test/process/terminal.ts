// A shell into which lines of the pages are pasted. The machines that pages speak of become free ports of
// this one, and their folders lie in a temporary one; all else of a line reaches bash as it is written.
import { mkdirSync, symlinkSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { expect, onTestFinished } from 'vitest'
import type { Bench, RunOptions, Started } from './command-line.ts'

const repository = resolve(import.meta.dirname, '../../..')

export class Terminal {
  readonly folder: string
  /** Where commands look for the cluster. */
  server: string
  readonly #bench: Bench
  /** Of n1 to n4. */
  readonly #addresses: readonly string[]

  private constructor(bench: Bench, folder: string, addresses: readonly string[]) {
    this.#bench = bench
    this.folder = folder
    this.#addresses = addresses
    this.server = `nats://${addresses[0]}`
  }

  static async open(bench: Bench, name: string): Promise<Terminal> {
    const folder = join(bench.folder, name)
    mkdirSync(folder)
    symlinkSync(join(repository, 'node_modules'), join(folder, 'node_modules'))
    const addresses = (await freePorts(4)).map((port) => `127.0.0.1:${port}`)
    return new Terminal(bench, folder, addresses)
  }

  /** Demands exit code 0, and gives what it printed on both streams. */
  async run(line: string): Promise<string> {
    const command = ['bash', '-e', '-o', 'pipefail', '-c', this.#local(line)]
    const started = this.#bench.startCommand(command, { ...this.#options(), input: '' })
    const { exitCode, stdout, stderr } = await started.ended
    expect(exitCode, `${line}\n${stdout}\n${stderr}`).toBe(0)
    return stdout + stderr
  }

  /** For what stays in the foreground. It is a job of its own, so that Ctrl-C gets past npm. */
  start(line: string): Started {
    const job = `set -m; ${this.#local(line)} </dev/null & read; kill -INT -$!; wait $!`
    const started = this.#bench.startCommand(['bash', '-c', job], this.#options())
    onTestFinished(async () => void (await this.interrupt(started)))
    return started
  }

  /** Ctrl-C. Gives the exit code. */
  async interrupt(started: Started): Promise<number | null> {
    started.process.stdin?.end()
    return (await started.ended).exitCode
  }

  #local(line: string): string {
    return line
      .replaceAll(/127\.0\.0\.1:(422[2-5])\b/g, (_, port) => this.#addresses[port - 4222]!)
      .replaceAll(/10\.0\.0\.([1-4]):4222\b/g, (_, machine) => this.#addresses[machine - 1]!)
      .replaceAll(/(?:127\.0\.0\.1|10\.0\.0\.[1-4]):822\d\b/g, '127.0.0.1:0')
      .replaceAll('/var/lib/quorate', 'machines')
      .replace(/^npm /, `npm --prefix '${repository}' `)
  }

  #options(): RunOptions {
    const environment = {
      PATH: `${join(repository, 'node_modules/.bin')}${delimiter}${process.env['PATH']}`,
      HOME: this.folder,
      QUORATE_SERVER: this.server,
      QUORATE_HTTP: '127.0.0.1:0',
      npm_config_offline: 'true',
      npm_config_update_notifier: 'false',
    }
    return { folder: this.folder, environment }
  }
}
