// Decides when a node's certificate deserves a warning. The command line and the console share this rule, and the alert
// QuorateCertificateExpires repeats it.

export interface CertificateTimes {
  readonly expiresMs: number
  readonly validFromMs?: number | undefined
  readonly chainExpiresMs?: number | undefined
  readonly chainValidFromMs?: number | undefined
}

export interface CertificateExpiry {
  /** The time until the certificate expires. It is negative afterwards. */
  readonly leftMs: number
  /** True if it is an issuer's certificate, so that a renewal of the node's own would not help. */
  readonly isIssuer: boolean
}

const warnAheadMaxMs = 30 * 86_400_000
/** Automatic renewal usually happens when a third of the lifetime is left, so less than that means it has failed. */
const warnShare = 1 / 4

/**
 * Returns the earliest expiry that is less than a quarter of its certificate's lifetime away, and at most 30 days.
 * Older nodes do not report the start of the lifetime, so only the 30 days apply to them.
 */
export function nearExpiry(times: CertificateTimes, nowMs: number): CertificateExpiry | undefined {
  const near = (
    isIssuer: boolean,
    expiresMs?: number,
    validFromMs = -Infinity,
  ): CertificateExpiry[] => {
    if (expiresMs === undefined) return []
    const leftMs = expiresMs - nowMs
    const aheadMs = Math.min(warnAheadMaxMs, (expiresMs - validFromMs) * warnShare)
    return leftMs > aheadMs ? [] : [{ leftMs, isIssuer }]
  }
  return [
    ...near(true, times.chainExpiresMs, times.chainValidFromMs),
    ...near(false, times.expiresMs, times.validFromMs),
  ].sort((one, other) => one.leftMs - other.leftMs)[0]
}
