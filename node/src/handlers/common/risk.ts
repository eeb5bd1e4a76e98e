// Reports that an administrative change has been made although it can lose acknowledged records.

import type { AnyRequest } from '../../api/request.ts'
import type { Needs } from './context.ts'

/** Logs the warning, if there is one, and returns it as a field for the reply. Released clients ignore that field. */
export function reportRisk(
  { log }: Needs<'log'>,
  { verb }: AnyRequest,
  warning: string | undefined,
): { readonly warning?: string } {
  if (warning === undefined) return {}
  log.warn('cluster.data-at-risk', { operation: verb, reason: warning })
  return { warning }
}
