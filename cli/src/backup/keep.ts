// Reads the value of `--keep`. A misread value deletes backups, so every form that could mean two things is refused.
import type { Keep } from '@quorate/backup/files/prune'
import { durationUnits, parseAmount } from '@quorate/protocol/private'
import { UsageError } from '../common/errors.ts'

/** Returns a count for a bare number such as `48`, and a duration for a number with a unit, such as `14d`. */
export function keepOf(text: string | undefined): Keep | undefined {
  if (text === undefined) return undefined
  const [, digits, unit] = /^(\d+)([dhms]?)$/.exec(text) ?? []
  const amount = unit === '' ? Number(digits) : parseAmount(durationUnits, text)
  if (digits === undefined || !Number.isSafeInteger(amount) || amount < 1) {
    throw new UsageError(
      `--keep must be a whole number of at least 1, or a duration such as 36h or 14d, not ${text}`,
    )
  }
  if (unit === 'm') {
    const count = Number(digits)
    throw new UsageError(
      `--keep ${text} could mean minutes or months; write ${count * 60}s or ${count * 31}d`,
    )
  }
  return unit === '' ? amount : { durationMs: amount, nowMs: () => Date.now() }
}
