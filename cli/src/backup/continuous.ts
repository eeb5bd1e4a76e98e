// `quorate backup create --every` stores restore points until it is stopped. Its full backups run in a child process,
// which is the same command line under another process title. They hash and upload much more than a round does,
// and would otherwise delay the points.
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { setFlagsFromString } from 'node:v8'
import {
  backUpContinuously,
  type ContinuousOptions,
} from '@quorate/backup/continuous/continuous-backup'
import { durationText } from '@quorate/node/text/units'
import { requesterOf } from '@quorate/protocol/private'
import { type ClientOptions, interruption, withClient } from '../common/connection.ts'
import { printResult } from '../common/output.ts'
import { printable } from '../common/text.ts'
import { withBackupTarget } from './folder.ts'
import { progressBar } from './progress.ts'
import { startChild } from './start-child.ts'
import { timerHost, waitingNotes } from './waiting.ts'

type Settings = Pick<ContinuousOptions, 'everyMs' | 'bytesPerSecond' | 'pauseMs' | 'prunes'>

/** A warning is printed again after this time, and the log gets a sign of life at the same interval. */
const repeatMs = 3_600_000

export async function runContinuously(
  folder: string,
  settings: Settings,
  options: ClientOptions,
): Promise<void> {
  // The heap is small, and V8 counts the records' buffers with it. It would otherwise be collected for every 12 MB copied.
  setFlagsFromString('--heap-growing-percent=200')
  const signal = interruption()
  const pointMs = await withBackupTarget(folder, (to) => {
    // The signal must not close the client once it is connected, because the last point needs it.
    const connecting = new AbortController()
    const abort = (): void => connecting.abort(signal.reason)
    signal.addEventListener('abort', abort)
    const use = ({ admin }: { admin: object }): Promise<number> => {
      signal.removeEventListener('abort', abort)
      const { disk, folder } = to
      return storePoints({ ...settings, disk, folder, request: requesterOf(admin) }, signal)
    }
    return withClient(options, use, connecting.signal)
  })
  const time = new Date(pointMs).toISOString()
  printResult(options.output, { time }, `the last restore point is ${time}`)
}

function storePoints(
  given: Settings & Pick<ContinuousOptions, 'disk' | 'folder' | 'request'>,
  signal: AbortSignal,
): Promise<number> {
  signal.throwIfAborted()
  const bar = progressBar()
  const say = (text: string): void => {
    bar.clear()
    process.stderr.write(`${printable(text)}\n`)
  }
  let child: ChildProcess | undefined
  let toldAtMs = Number.NEGATIVE_INFINITY
  const warnings = new Set<string>()
  const options: ContinuousOptions = {
    ...given,
    host: timerHost,
    wallMs: () => Date.now(),
    runId: randomBytes(4).toString('hex'),
    takeBackup(done) {
      say('taking a full backup')
      const words = process.argv.slice(1)
      // If the signal has ended the child, its failure needs no warning.
      child = startChild(words, given.bytesPerSecond, (outcome) => signal.aborted || done(outcome))
    },
    progress: (doneBytes, totalBytes) => bar.show('catching up', doneBytes, totalBytes),
    waiting: (obstacle) => waitingNotes.waiting(obstacle),
    warn(text) {
      if (!warnings.has(text)) say(`warning: ${text}`)
      warnings.add(text)
    },
    upToDate(pointMs) {
      bar.clear()
      const isDue = performance.now() - toldAtMs >= repeatMs
      if (isDue) warnings.clear()
      // If the log shows a wait, it must also show that the wait is over.
      if (waitingNotes.endWait() || isDue) {
        const time = new Date(pointMs).toISOString()
        say(
          `the newest restore point is ${time}, and one is added every ${durationText(given.everyMs)} if anything has changed`,
        )
        toldAtMs = performance.now()
      }
    },
  }
  return new Promise<number>((resolve, reject) => {
    const running = backUpContinuously(options, (outcome) =>
      'value' in outcome ? resolve(outcome.value) : reject(outcome.error),
    )
    signal.addEventListener('abort', () => {
      child?.kill()
      running.finish()
    })
  }).finally(() => {
    bar.clear()
    child?.kill()
  })
}
