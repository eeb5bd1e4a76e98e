// The commands of a topic whose partitions decide transactions for others. Such a topic cannot simply
// go: who holds a part and finds its home gone drops it, although it may be committed. So it is marked
// before its first such commit, and closes before it is deleted. From level 4 on. Part of the unions in
// commands.ts and metadata-request.ts; execute-removal.ts carries them out.
import { z } from 'zod'

export interface MarkDeciding {
  readonly kind: 'mark-deciding'
  readonly requestId: string
  readonly topicId: number
}

/** What the leader makes of the wish to delete a marked topic. */
export interface CloseTopic {
  readonly kind: 'close-topic'
  readonly requestId: string
  readonly topicId: number
}

const fields = { requestId: z.string().min(1).max(128), topicId: z.int().min(0) }

export const markSchema = z.strictObject({ kind: z.literal('mark-deciding'), ...fields })
export const closeSchema = z.strictObject({ kind: z.literal('close-topic'), ...fields })
