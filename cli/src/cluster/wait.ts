// Waits for the cluster to finish an operation. It polls, shows the progress, and fails after a
// timeout. The polls are read-only, so one that fails with a retriable error is simply repeated.
import { setTimeout as sleep } from 'node:timers/promises'
import { QuorateError } from '@quorate/protocol'
import { durationMs } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'

export interface ClusterWaitOptions {
  /** Commander sets this to false for `--no-wait`. */
  readonly wait: boolean
  readonly timeout: string
}

export function waiting(command: CliCommand): CliCommand {
  return command
    .option('--timeout <duration>', 'how long to wait for the operation to finish', '30m')
    .option('--no-wait', 'return as soon as the cluster has accepted the request')
}

/**
 * Validates `--timeout`. Call it first, so that an invalid value is refused before anything
 * changes.
 */
export function checkWait({ timeout }: Pick<ClusterWaitOptions, 'timeout'>): void {
  durationMs('--timeout', timeout)
}

/** Describes the remaining work, or resolves to undefined when there is none. */
type Remaining = () => Promise<string | undefined>

const pollMs = 500
/** Without a terminal, as in the log of a CI job, progress is printed at this interval. */
const speakEveryMs = 30_000

export async function waitUntilDone(
  { timeout }: Pick<ClusterWaitOptions, 'timeout'>,
  remaining: Remaining,
  terminal: NodeJS.WritableStream | undefined = process.stderr.isTTY ? process.stderr : undefined,
): Promise<void> {
  let spokenMs = performance.now()
  const untilMs = performance.now() + durationMs('--timeout', timeout)
  let said = ''
  for (;;) {
    const left = await ask(remaining, said)
    if (left !== said) {
      terminal?.write(left === undefined ? '\r\u001b[K' : `\r\u001b[K${left}`)
      said = left ?? ''
    }
    if (left === undefined) return
    if (terminal === undefined && performance.now() - spokenMs >= speakEveryMs) {
      spokenMs = performance.now()
      process.stderr.write(`waiting: ${left}\n`)
    }
    if (performance.now() >= untilMs) {
      terminal?.write('\n')
      throw new QuorateError(
        'QUORATE_TIMEOUT',
        `${left}; the operation continues in the background`,
      )
    }
    await sleep(pollMs)
  }
}

async function ask(remaining: Remaining, before: string): Promise<string | undefined> {
  try {
    return await remaining()
  } catch (error) {
    if (error instanceof QuorateError && error.retriable) return before || error.message
    throw error
  }
}
