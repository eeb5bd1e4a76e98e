// Classifies a system error about a directory that the user named. A full disk becomes QUORATE_DISK_FULL. Other
// system errors, such as a wrong path or a missing permission, become QUORATE_INVALID_ARGUMENT. A `QuorateError`
// caused by EIO, and any error without a system error code, are returned unchanged.
import { QuorateError } from '@quorate/protocol'

export function folderError(error: unknown, option: string): unknown {
  const found = error instanceof QuorateError ? systemError(error.cause) : systemError(error)
  if (found === undefined) return error
  if (found.code === 'ENOSPC' || found.code === 'EDQUOT') {
    return new QuorateError('QUORATE_DISK_FULL', option, { cause: found })
  }
  // Keep a `QuorateError` caused by EIO, because it already describes the problem as a disk fault.
  if (error instanceof QuorateError && found.code === 'EIO') return error
  return new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot use ${option}`, { cause: found })
}

function systemError(error: unknown): (Error & { code: string }) | undefined {
  if (!(error instanceof Error) || error instanceof QuorateError) return undefined
  return 'code' in error && /^E[A-Z]+$/.test(String(error.code))
    ? (error as Error & { code: string })
    : undefined
}
