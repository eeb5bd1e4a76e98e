// The limits of a quota as people write them, such as `1MiB/s`. The command line and the console both use this table.

import { type QuotaChange, type QuotaName, quotaRateMin } from '../bodies/quota-bodies.ts'
import { parseAmount, sizeText, sizeUnits } from './units.ts'

interface QuotaOption {
  readonly flag: string
  /** The name of the limit in the console. */
  readonly label: string
  /** Says which amounts are valid, for an error or a hint. */
  readonly expected: string
  /** Returns NaN if the text is not valid. */
  parse(text: string): number
  format(limit: number): string
}

function atLeast(minimum: number, value: number): number {
  return Number.isSafeInteger(value) && value >= minimum ? value : Number.NaN
}

const rate = {
  expected: `a rate in KiB/s, MiB/s or GiB/s, from ${sizeText(quotaRateMin)}/s up`,
  parse: (text: string): number =>
    atLeast(quotaRateMin, parseAmount(sizeUnits, text.replace(/\/s$/, ''))),
  format: (limit: number): string => `${sizeText(limit)}/s`,
}

export const quotaOptions: Readonly<Record<QuotaName, QuotaOption>> = {
  produceRate: { ...rate, flag: '--produce-rate', label: 'Produce rate' },
  consumeRate: { ...rate, flag: '--consume-rate', label: 'Consume rate' },
  maxConnections: {
    flag: '--max-connections',
    label: 'Connections',
    expected: 'a whole number of at least 1',
    parse: (text) => (/^\d+$/.test(text) ? atLeast(1, Number(text)) : Number.NaN),
    format: String,
  },
  maxDiskBytes: {
    flag: '--max-disk',
    label: 'Disk cap',
    expected: 'a size in KiB, MiB, GiB or TiB',
    parse: (text) => atLeast(1, parseAmount(sizeUnits, text)),
    format: sizeText,
  },
}

/** Returns the value for a change of a quota, or undefined if the text is not valid. */
export function parseQuotaLimit(name: QuotaName, text: string): QuotaChange[QuotaName] {
  if (text === 'unlimited' || text === 'default') return text
  const limit = quotaOptions[name].parse(text)
  return Number.isNaN(limit) ? undefined : limit
}

export function quotaLimitText(name: QuotaName, limit: number | 'unlimited' = 'unlimited'): string {
  return limit === 'unlimited' ? limit : quotaOptions[name].format(limit)
}
