// Creates the values that workloads send. Each starts with a mark such as `<p0-17>` that is unique
// in the run. Workloads do not compress and batches are stored as they were sent, so a mark can be
// found in the raw bytes of any file that holds its record.

/** An acknowledged record and its position. */
export interface AckedRecord {
  readonly value: string
  readonly partition: number
  /** The offset, or -1 if the ack did not report one. */
  readonly offset: number
}

/** Returns a value, padded to `sizeBytes`, that `producer` and `sequence` make unique. */
export function makeValue(producer: number, sequence: number, sizeBytes: number): string {
  return `<p${producer}-${sequence}>`.padEnd(sizeBytes, '.')
}

export function valueMark(value: string): string {
  return value.slice(0, value.indexOf('>') + 1)
}

/** Returns the total size of all values that occur in the bytes. */
export function valueBytesIn(bytes: Uint8Array): number {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1')
  return (text.match(/<p\d+-\d+>\.*/g) ?? []).reduce((sum, { length }) => sum + length, 0)
}

const markStart = Buffer.from('<p')
const markEnd = '>'.charCodeAt(0)
const markBytesMax = 32

/** Returns the marks of all values that occur in the bytes. */
export function valueMarks(bytes: Uint8Array): string[] {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const found: string[] = []
  for (let at = text.indexOf(markStart); at !== -1; at = text.indexOf(markStart, at + 1)) {
    const end = text.indexOf(markEnd, at)
    if (end !== -1 && end - at < markBytesMax) found.push(text.toString('latin1', at, end + 1))
  }
  return found
}
