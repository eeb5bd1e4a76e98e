// Writes the event log as JSON lines, using pino. No other file of the node depends on pino.
import { type DestinationStream, destination, pino, stdSerializers } from 'pino'
import type { EventLog } from './log.ts'
import { printableJson } from './printable.ts'

export interface PinoLogOptions {
  /** The fields that are added to every record, e.g. `{ node: 'n1' }`. */
  readonly base: Readonly<Record<string, unknown>>
  /** The lowest level that is written. Default `'info'`. */
  readonly level?: 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal' | 'silent'
  /** The stream to which log lines are written. Default: standard error. */
  readonly stream?: DestinationStream
}

/**
 * The maximum number of bytes to buffer while the log cannot be written, for example on a full disk. Further lines are
 * dropped.
 */
const waitingBytesMax = 1024 * 1024

/** Opens standard error synchronously, so that the last line before an exit is not lost. */
function standardError(): DestinationStream {
  const stream = destination({ dest: 2, sync: true, maxLength: waitingBytesMax })
  // The node keeps running without its log. Buffered lines go out with the next successful write.
  stream.on('error', () => {})
  return stream
}

export function pinoLog(options: PinoLogOptions): EventLog {
  const logger = pino(
    {
      base: options.base,
      level: options.level ?? 'info',
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      serializers: { error: stdSerializers.err },
      hooks: { streamWrite: printableJson },
    },
    options.stream ?? standardError(),
  )
  return {
    info: (event, fields) => logger.info({ event, ...fields }),
    warn: (event, fields) => logger.warn({ event, ...fields }),
    error: (event, fields) => logger.error({ event, ...fields }),
  }
}
