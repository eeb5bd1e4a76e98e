// What decides whether a topic takes records in hard times: its options for that, and the command that
// degrades the cluster. From level 5 on. Part of the unions in commands.ts and metadata-request.ts; obeyed by
// partition/intake/.
import { type DegradeRequest, type Intake, importances } from '@quorate/protocol'
import { z } from 'zod'
import { type Execution, unchanged } from './execution.ts'
import type { MetadataState } from './state.ts'

export interface Degrade extends DegradeRequest {
  readonly kind: 'degrade'
  readonly requestId: string
}

export const belowSchema = z.enum(['normal', 'high', 'off'])

export const degradeSchema = z.strictObject({
  kind: z.literal('degrade'),
  requestId: z.string().min(1).max(128),
  below: belowSchema,
})

export const intakeSchema = z.object({
  importance: z.exactOptional(z.enum(importances)),
  maxBacklog: z.exactOptional(
    z.int().refine((count) => count === -1 || count > 0, 'from 1 on, or -1 for unlimited'),
  ),
  whenFull: z.exactOptional(z.enum(['refuse', 'slow'])),
})

/** Part of the stored form: topics carry only what was said. */
export const defaultIntake: Required<Intake> = {
  importance: 'normal',
  maxBacklog: -1,
  whenFull: 'refuse',
}

/** Undefined when it says none of them. */
export function intakeOf({ importance, maxBacklog, whenFull }: Intake): Intake | undefined {
  if ((importance ?? maxBacklog ?? whenFull) === undefined) return undefined
  return {
    ...(importance && { importance }),
    ...(maxBacklog && { maxBacklog }),
    ...(whenFull && { whenFull }),
  }
}

export function degrade(state: MetadataState, { below }: Degrade): Execution {
  state.degradedBelow = below === 'off' ? undefined : below
  return unchanged
}
