// Reads and writes history files, which hold a header line and then one event per line. Both
// directions work in chunks, so a file may be larger than memory.
import { closeSync, openSync, readSync, writeFileSync } from 'node:fs'
import { TextDecoder } from 'node:util'
import { encodingOf } from '@quorate/node/text/encoding'
import { type History, HistoryError, type HistoryEvent } from '../../simulator/history/event.ts'
import { eventLine, headerLine, parseEvent, parseHeader } from './line.ts'

const pieceBytes = 1024 * 1024

/** Writes a history to a file, replacing the file if it exists. */
export function writeHistory(file: string, { header, events }: History): void {
  const descriptor = openSync(file, 'w')
  try {
    let piece = headerLine(header)
    for (const event of events) {
      piece += eventLine(event)
      if (piece.length < pieceBytes) continue
      writeFileSync(descriptor, piece)
      piece = ''
    }
    writeFileSync(descriptor, piece)
  } finally {
    closeSync(descriptor)
  }
}

/**
 * Reads the header immediately, and streams the events from the file on every iteration.
 * @throws {HistoryError} with the line number if a line is malformed. IO errors pass through.
 */
export function readHistory(file: string): History {
  for (const line of linesOf(file)) {
    const header = parseHeader(line, 1)
    return { header, events: { [Symbol.iterator]: () => eventsOf(file) } }
  }
  throw new HistoryError('line 1: the header is missing, because the file is empty')
}

function* eventsOf(file: string): Generator<HistoryEvent, void> {
  let number = 0
  for (const line of linesOf(file)) {
    number += 1
    // An editor may have left an empty line at the end.
    if (number > 1 && line.trim() !== '') yield parseEvent(line, number)
  }
}

function* linesOf(file: string): Generator<string> {
  const descriptor = openSync(file, 'r')
  try {
    const piece = Buffer.allocUnsafe(pieceBytes)
    let decoder: TextDecoder | undefined
    let rest = ''
    for (;;) {
      const bytes = readSync(descriptor, piece)
      // The decoder is kept between chunks, because a chunk may end inside a character.
      decoder ??= decoderFor(piece.subarray(0, bytes))
      const text = decoder.decode(piece.subarray(0, bytes), { stream: bytes > 0 })
      const lines = (rest + text).split('\n')
      rest = lines.pop()!
      yield* lines
      if (bytes === 0) break
    }
    if (rest !== '') yield rest
  } finally {
    closeSync(descriptor)
  }
}

function decoderFor(begin: Uint8Array): TextDecoder {
  const { encoding } = encodingOf(begin)
  if (encoding !== 'utf-32') return new TextDecoder(encoding)
  throw new HistoryError('the file is UTF-32: save it as UTF-8')
}
