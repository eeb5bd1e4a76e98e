// The part of a cluster plan that says which backup the cluster is restored from. It fixes every input of the
// restore, so that each machine derives the same logs without talking to the others. It stays in the plan
// afterwards, because it also records which earlier cluster issued the ids of restored topics and groups.
import { s, type ValueOf } from '@quorate/protocol/private'

const originSchema = s.inline({
  clusterId: s.hex(16),
  /** The highest id in the range. The range begins after that of the previous origin. */
  lastIndex: s.positive,
  /** True if the topic ids that this cluster gave to clients identify the cluster (see topic-ids.ts). */
  isTagged: s.flag,
})
/** An earlier cluster, and the range of topic and group ids that it issued. Both ids are metadata indexes. */
export interface IdOrigin extends ValueOf<typeof originSchema> {}

export const restoreSchema = s.inline({
  backupId: s.text,
  /** The SHA-256 of the backup's manifest, as 64 hex digits. */
  manifestSha256: s.hex(64),
  /** The restore point in the journal that follows the backup, with the SHA-256 of that object's header. */
  point: s.optional(s.inline({ name: s.text, sha256: s.hex(64) })),
  /** The SHA-256 of the new cluster's first metadata state. Every founding node must derive this state. */
  metadataSha256: s.hex(64),
  /** The time of the restore, in milliseconds since 1970. */
  timeMs: s.positive,
  /** The clusters that this one descends from, oldest first. Invariant: there is one or more, and `lastIndex` rises. */
  origins: s.satisfying(
    s.nonEmpty(originSchema),
    (all) => all.every(({ lastIndex }, at) => lastIndex > (all[at - 1]?.lastIndex ?? 0)),
    'a list of one or more origins whose lastIndex rises',
  ),
})
export interface PlanRestore extends ValueOf<typeof restoreSchema> {}
