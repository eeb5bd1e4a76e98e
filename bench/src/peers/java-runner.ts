// Keeps one JVM for all runs of a Java program. A new JVM would spend most of a short run compiling, which makes all
// brokers look alike. The program reads the arguments of each run from one line, and prints the line END after that
// run's output.
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { javaCommand } from '@quorate/cluster-tests'
import { javaOptions } from './systems/kafka.ts'

interface Jvm {
  readonly child: ChildProcessByStdio<Writable, Readable, null>
  readonly output: AsyncIterator<string>
}

export class JavaRunner implements Disposable {
  readonly #source: string
  /** The JVM starts with the first run. */
  #jvm: Jvm | undefined
  #isRunning = false

  /** `source` is the name of a Java file in this folder. */
  constructor(source: string) {
    this.#source = source
  }

  /** Runs the program once, and returns the lines that it has printed. */
  async run(words: readonly string[]): Promise<string[]> {
    if (this.#isRunning)
      throw new Error(`${this.#source} cannot run, because an earlier run has failed.`)
    this.#isRunning = true
    this.#jvm ??= this.#start()
    this.#jvm.child.stdin.write(`${words.join('\t')}\n`)
    const lines: string[] = []
    for (;;) {
      const { done, value } = await this.#jvm.output.next()
      if (done) throw new Error(`The JVM exited during '${words.join(' ')}'. ${lines.join(' ')}`)
      if (value === 'END') break
      lines.push(value)
    }
    this.#isRunning = false
    return lines
  }

  [Symbol.dispose](): void {
    this.#jvm?.child.kill('SIGKILL')
  }

  #start(): Jvm {
    const source = join(import.meta.dirname, this.#source)
    const [java = '', ...words] = javaCommand(source, [], [...javaOptions, '-Duser.language=en'])
    const child = spawn(java, words, { stdio: ['pipe', 'pipe', 'inherit'] })
    // If the JVM has exited, `run` reports that when its output ends.
    child.stdin.on('error', () => {})
    return { child, output: createInterface(child.stdout)[Symbol.asyncIterator]() }
  }
}
