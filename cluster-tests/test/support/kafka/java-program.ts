// Runs a Java program in the background for the length of a test, and waits for its progress.
import { join } from 'node:path'
import { LocalNode, waitUntil } from 'quorate/laboratory'
import { onTestFinished } from 'vitest'
import { shortRunOptions } from '../../../src/kafka/apache-kafka.ts'
import { killServers } from '../../../src/process/servers.ts'

/** A JVM can need more than a minute to start while other tests keep all cores busy. */
export const javaTimeoutMs = 180_000

/** Starts a program whose log and temporary files are in `folder`. `words` are its main class and its arguments. */
export function startJava(
  folder: string,
  id: string,
  classPath: string,
  words: readonly string[],
): LocalNode {
  const properties = ['-Dlog4j2.level=WARN', `-Djava.io.tmpdir=${folder}`]
  const command = ['java', ...shortRunOptions, ...properties, '-cp', classPath, ...words]
  const environment = { PATH: process.env['PATH'] ?? '' }
  const data = join(folder, id)
  const program = new LocalNode({ id, address: '', http: '', data, command, environment })
  program.start()
  onTestFinished(() => killServers([program]))
  return program
}

/** Waits for a condition. If it times out, the error has the end of each program's log. */
export function untilJava<Value>(
  programs: readonly LocalNode[],
  what: string,
  condition: Parameters<typeof waitUntil<Value>>[1],
  everyMs = 500,
): Promise<Value> {
  const explain = (): string =>
    programs.map((program) => `${program.id}:\n${program.lastWords().slice(-8000)}`).join('\n')
  return waitUntil(what, condition, { timeoutMs: javaTimeoutMs, everyMs, explain })
}
