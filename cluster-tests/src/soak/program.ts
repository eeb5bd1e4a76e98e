// Keeps one of the soak test's other programs running: a Python client, or the continuous backup. A program that exits
// without having been told to is reported, and started again.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { SoakLedger } from './ledger.ts'

export interface SoakProgramOptions {
  readonly name: string
  readonly command: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
}

const restartDelayMs = 2_000
const replyTimeoutMs = 300_000

export class SoakProgram {
  readonly name: string
  readonly #options: SoakProgramOptions
  readonly #logFile: string
  readonly #ledger: SoakLedger
  /** The callers that wait for a reply, oldest first. */
  readonly #waiting: ((reply: string | undefined) => void)[] = []
  #child!: ChildProcess
  #restart: NodeJS.Timeout | undefined
  #isStopped = false

  constructor(options: SoakProgramOptions, logs: string, ledger: SoakLedger) {
    this.name = options.name
    this.#options = options
    this.#logFile = join(logs, `${options.name}.log`)
    this.#ledger = ledger
    this.#start()
  }

  /** Writes one line of JSON to the program, and resolves with its reply. Resolves with undefined if it exits first. */
  async ask<Reply>(request: object): Promise<Reply | undefined> {
    if (this.#restart !== undefined) return undefined
    this.#child.stdin!.write(`${JSON.stringify(request)}\n`)
    const timer = setTimeout(() => {
      this.#ledger.note('problem', `${this.name} has not answered within five minutes`)
      this.kill()
    }, replyTimeoutMs)
    const line = await new Promise<string | undefined>((resolve) => this.#waiting.push(resolve))
    clearTimeout(timer)
    return line === undefined ? undefined : (JSON.parse(line) as Reply)
  }

  /** Kills the program, which then starts again. */
  kill(): void {
    this.#child.kill('SIGKILL')
  }

  /** Ends the program with SIGTERM, and resolves with its exit code. */
  async stop(): Promise<number | null> {
    this.#isStopped = true
    clearTimeout(this.#restart)
    if (this.#child.kill('SIGTERM')) await once(this.#child, 'close')
    return this.#child.exitCode
  }

  #start(): void {
    const [file = '', ...words] = this.#options.command
    const log = openSync(this.#logFile, 'a')
    const env = { PATH: process.env['PATH'], ...this.#options.environment }
    const child = spawn(file, words, { env, stdio: ['pipe', 'pipe', log] })
    closeSync(log)
    this.#child = child
    this.#restart = undefined
    child.stdin!.on('error', () => {})
    createInterface({ input: child.stdout! }).on('line', (line) => this.#waiting.shift()?.(line))
    child.on('close', (exitCode, signal) => {
      for (const resolve of this.#waiting.splice(0)) resolve(undefined)
      if (this.#isStopped) return
      if (!child.killed) {
        const how = `${this.name} has exited with ${exitCode ?? signal}`
        this.#ledger.note('problem', `${how}; its log is ${this.#logFile}`)
      }
      this.#restart = setTimeout(() => this.#start(), restartDelayMs)
    })
  }
}
