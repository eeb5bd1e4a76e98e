// The parent's end of a worker process (worker.ts), and the messages that the two exchange. It
// gives the worker one task at a time, and reports when the worker exits or exceeds the time limit
// instead of answering. A separate process can run out of memory, crash or hang without losing the
// report.

import { type ChildProcess, fork } from 'node:child_process'
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Plan } from '../../simulator/plan/plan.ts'
import type { PlanKind } from '../draw/plan-kinds.ts'
import type { RunSummary } from '../harness/run-result.ts'
import type { SimulationReport } from './simulation-report.ts'
import { simulatorFlags } from './simulator-flags.ts'

export type WorkerTask =
  | { readonly task: 'run'; readonly kind: PlanKind; readonly seed: number }
  /** After `limitMs` of real time, the worker answers with the smallest plan so far. */
  | { readonly task: 'shrink'; readonly plan: Plan; readonly limitMs: number }
  | { readonly task: 'report'; readonly plan: Plan }

export type WorkerReply = RunAnswer | ShrinkAnswer | SimulationReport

export interface RunAnswer {
  /** True if the run was long enough, had enough acks, and had a fault take effect (run-result.ts). */
  readonly counted: boolean
  readonly realMs: number
  readonly summary: RunSummary
}

export interface ShrinkAnswer {
  /** The smallest failing plan, which is the given plan if no smaller one fails. */
  readonly plan: Plan
  readonly violations: readonly string[]
  /** The number of plans that were run. */
  readonly tries: number
}

export type WorkerMessage =
  /** Reports the smallest failing plan so far, starting with the given plan. */
  | { readonly told: 'smaller'; readonly answer: ShrinkAnswer }
  | { readonly told: 'answer'; readonly answer: WorkerReply }
  /** Reports an exception in the laboratory's own code. */
  | { readonly told: 'error'; readonly text: string }

const script = fileURLToPath(new URL(`./worker${extname(import.meta.filename)}`, import.meta.url))
/**
 * The real time after which a worker that has not answered is killed. A simulation has a limited number of
 * events, so one that takes this long is stuck.
 */
const answerLimitMs = 600_000

/** Thrown when a worker exits, fails or has to be killed. The message says which. */
export class WorkerEnded extends Error {
  override readonly name: string = 'WorkerEnded'
}

/** Starts a worker process from its script. The process must have an IPC channel. */
export type StartWorker = (script: string) => ChildProcess

/** The worker must not inherit this process's Node.js options, such as those of a debugger. */
const startPlainWorker: StartWorker = (path) =>
  fork(path, [], { execArgv: [...simulatorFlags], stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })

export class WorkerProcess {
  readonly #startWorker: StartWorker
  #child: ChildProcess | undefined
  #why: string | undefined

  constructor(startWorker: StartWorker = startPlainWorker) {
    this.#startWorker = startWorker
  }

  /** Runs a seed. Rejects with `WorkerEnded` if the worker dies. The next task then starts a new worker. */
  async run(kind: PlanKind, seed: number): Promise<RunAnswer> {
    return (await this.#ask({ task: 'run', kind, seed }, answerLimitMs)) as RunAnswer
  }

  /**
   * Shrinks a plan, and rejects with `WorkerEnded` if the worker dies. `smaller` is called with the given
   * plan if it fails, and then with each smaller plan that fails.
   */
  async shrink(
    plan: Plan,
    limitMs: number,
    smaller: (answer: ShrinkAnswer) => void,
  ): Promise<ShrinkAnswer> {
    const task = { task: 'shrink', plan, limitMs } as const
    return (await this.#ask(task, answerLimitMs + limitMs, smaller)) as ShrinkAnswer
  }

  /** Runs a plan and describes the run for an HTML report. Rejects with `WorkerEnded` if the worker dies. */
  async report(plan: Plan): Promise<SimulationReport> {
    return (await this.#ask({ task: 'report', plan }, answerLimitMs)) as SimulationReport
  }

  /** Kills the worker, whatever it is doing. */
  stop(): void {
    this.#kill('stopped')
  }

  #ask(
    task: WorkerTask,
    limitMs: number,
    smaller?: (answer: ShrinkAnswer) => void,
  ): Promise<WorkerReply> {
    const child = this.#start()
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => this.#kill(`no answer after ${limitMs / 1000} s`), limitMs)
      const settle = (): void => {
        clearTimeout(timer)
        child.removeAllListeners()
      }
      const ended = (how: string): void => {
        settle()
        this.#child = undefined
        reject(new WorkerEnded(this.#why ?? how))
      }
      child.on('message', (told: WorkerMessage) => {
        if (told.told === 'smaller') smaller?.(told.answer)
        else {
          settle()
          if (told.told === 'answer') resolve(told.answer)
          else reject(new WorkerEnded(told.text))
        }
      })
      child.on('error', (error) => ended(error.message))
      child.on('exit', (code, signal) =>
        ended(`the process ended: ${signal ?? `exit code ${code}`}`),
      )
      child.send(task)
    })
  }

  #kill(why: string): void {
    this.#why = why
    this.#child?.kill('SIGKILL')
  }

  #start(): ChildProcess {
    this.#why = undefined
    this.#child ??= this.#startWorker(script)
    return this.#child
  }
}
