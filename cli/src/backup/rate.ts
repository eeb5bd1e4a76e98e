// Reads the value of `--rate`. It accepts more forms than other sizes do, because people copy rates from other tools.
import { UsageError } from '../common/errors.ts'

const rateForm = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i?b?)|b)(?:\/s)?$/i
const prefixes = 'kmgt'
const bytesPerSecondMin = 1000

/**
 * Returns a rate in bytes per second, or Infinity for `unlimited`. `32MiB` and `32M` are binary, as in rclone and rsync,
 * and `32MB` is decimal. The unit is required, because tools disagree about what a bare number means.
 */
export function bytesPerSecondOf(text: string): number {
  if (text === 'unlimited') return Number.POSITIVE_INFINITY
  const [, amount, prefix = '', suffix = ''] = rateForm.exec(text) ?? []
  // `100Mb` usually means bits.
  if (amount === undefined || /[KMGT]b/.test(text)) {
    throw new UsageError(
      `--rate must be bytes per second with a unit, such as 32MiB or 100MB/s, or unlimited, not ${text}`,
    )
  }
  const base = suffix.toLowerCase() === 'b' ? 1000 : 1024
  const power = prefix === '' ? 0 : prefixes.indexOf(prefix.toLowerCase()) + 1
  const rate = Number(amount) * base ** power
  if (rate >= bytesPerSecondMin) return rate
  throw new UsageError(`--rate must be at least 1KB, not ${text}; for no limit, write unlimited`)
}
