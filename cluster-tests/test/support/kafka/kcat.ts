// Runs kcat for a single task, such as writing or reading a few records.
import { runCommand } from 'quorate/laboratory'

/** Returns the lines that kcat prints. Rejects if it fails. */
export async function kcat(
  brokers: string,
  args: readonly string[],
  inputLines: readonly string[] = [],
  timeoutMs = 90_000,
): Promise<string[]> {
  const options = { input: inputLines.join('\n'), timeoutMs }
  const { exitCode, stdout, stderr } = await runCommand('kcat', ['-b', brokers, ...args], options)
  if (exitCode !== 0) throw new Error(`kcat ${args.join(' ')}: ${stderr}`)
  return stdout.split('\n').slice(0, -1)
}

/** Returns all records of a topic in one of kcat's formats, which by default shows the value. */
export function readTopic(brokers: string, topic: string, format = '%s'): Promise<string[]> {
  return kcat(brokers, ['-C', '-e', '-t', topic, '-X', 'check.crcs=true', '-f', `${format}\n`])
}

/** Returns the values that a group has not consumed yet, and commits their offsets. */
export function drainGroup(brokers: string, group: string, topic: string): Promise<string[]> {
  return kcat(brokers, ['-G', group, '-X', 'auto.offset.reset=earliest', '-e', topic])
}

/** Sends each value once, with itself as the key. */
export async function writeTopic(
  brokers: string,
  topic: string,
  values: readonly string[],
  args: readonly string[] = [],
): Promise<void> {
  const lines = values.map((value) => `${value}:${value}`)
  await kcat(brokers, ['-P', '-K:', '-t', topic, '-X', 'enable.idempotence=true', ...args], lines)
}

export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_unused, index) => `${prefix}-${index}`)
}
