// Runs Kafka's Java tools against the broker under test, and records the outcome of each check of their output.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { disownProcess, ownProcess, runCommand } from 'quorate/laboratory'
import { javaCommand, kafkaFolder, shortRunOptions } from '../apache-kafka.ts'
import { plainAddress } from './brokers.ts'
import type { TestOutcome } from './suite.ts'

/**
 * The JVM's archive of loaded classes, which halves the time that a tool needs to start. The first tool that runs
 * writes it. It is kept beside Kafka's jars, so that it is deleted when they are replaced.
 */
const classArchive = join(kafkaFolder, 'libs/tools.jsa')

/** A line of output of the verifiable producer or consumer. Its name decides which other fields it has. */
export interface VerifiableEvent {
  readonly name: string
  readonly value?: string
  readonly partition?: number
  readonly offset?: number
  readonly partitions?: readonly unknown[]
  readonly offsets?: readonly { readonly partition: number; readonly offset: number }[]
  readonly success?: boolean
}

export interface VerifiableConsumer extends AsyncDisposable {
  readonly events: readonly VerifiableEvent[]
}

export class ToolSession {
  readonly outcomes = new Map<string, TestOutcome>()
  log = ''

  /** Records whether `body` succeeds. Later checks run in either case. */
  async check(name: string, body: () => Promise<unknown>): Promise<void> {
    try {
      await body()
      this.outcomes.set(name, 'passed')
    } catch (error) {
      this.outcomes.set(name, 'failed')
      this.log += `--- FAIL: ${name}\n${String(error)}\n`
    }
  }

  /** Checks that a command succeeds, and that its output matches. */
  prints(name: string, command: string, expected: RegExp): Promise<void> {
    return this.check(name, async () => assert.match(await this.succeed(command), expected))
  }

  /** Checks that a command reports an error. Some tools exit with 0 even then. */
  refuses(name: string, command: string, expected: RegExp): Promise<void> {
    return this.check(name, async () =>
      assert.match((await this.#run(command, '')).output, expected),
    )
  }

  /** Runs a command, such as `TopicCommand --list`, and returns its output. Rejects if it reports an error. */
  async succeed(command: string, input = ''): Promise<string> {
    const { exitCode, output } = await this.#run(command, input)
    assert.equal(exitCode, 0)
    assert.doesNotMatch(output, /Exception|Error/)
    return output
  }

  /** Starts a consumer. Disposing of it shuts it down gracefully. */
  startConsumer(args: string): VerifiableConsumer {
    const child = spawn('java', javaArguments(`VerifiableConsumer --verbose ${args}`))
    const { pid } = child
    assert(pid !== undefined, 'Java could not be started.')
    ownProcess(pid)
    const closed = once(child, 'close').then(() => disownProcess(pid))
    const events: VerifiableEvent[] = []
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on('line', (line) => {
        this.log += `${pid}: ${line}\n`
        events.push(...eventsIn(line))
      })
    }
    return {
      events,
      [Symbol.asyncDispose]() {
        child.kill('SIGTERM')
        return closed
      },
    }
  }

  async #run(command: string, input: string): Promise<{ exitCode: number | null; output: string }> {
    this.log += `$ ${command}\n`
    const newArchive = existsSync(classArchive) ? undefined : `${classArchive}.${randomUUID()}`
    const args = javaArguments(command, newArchive)
    const { exitCode, stdout, stderr } = await runCommand('java', args, {
      input,
      timeoutMs: 120_000,
    })
    if (newArchive !== undefined && existsSync(newArchive)) renameSync(newArchive, classArchive)
    this.log += stdout + stderr
    // The tools align their tables with runs of blanks.
    return { exitCode, output: (stdout + stderr).replaceAll(/[ \t]+/g, ' ') }
  }
}

export function eventsIn(output: string): VerifiableEvent[] {
  return output
    .split('\n')
    .filter((line) => line.startsWith('{'))
    .map((line) => JSON.parse(line))
}

/** If `newArchive` is given, the JVM writes its classes to that file when it exits. */
function javaArguments(command: string, newArchive?: string): string[] {
  const [tool, ...args] = command.split(' ')
  const options = [
    ...shortRunOptions,
    newArchive === undefined
      ? `-XX:SharedArchiveFile=${classArchive}`
      : `-XX:ArchiveClassesAtExit=${newArchive}`,
    // The JVM's warnings about classes that it cannot archive would be mixed into the tool's output.
    '-Xlog:disable',
    // Starting Log4j's full implementation would take a large part of a tool's CPU time.
    '-Dlog4j.provider=org.apache.logging.log4j.simple.internal.SimpleProvider',
  ]
  args.push('--bootstrap-server', plainAddress)
  return javaCommand(`org.apache.kafka.tools.${tool}`, args, options).slice(1)
}
