// The client's internals that a simulation needs, to run the production code on a simulated clock and
// network. Both quorate's own simulation and `quorate/testing` use them.

export { durationMs } from '../common/duration.ts'
export type { ClientLimits } from '../common/limits.ts'
export { defaultLimits } from '../common/limits.ts'
export { checkOptions } from '../common/options.ts'
export type { ClientParts } from '../connect-with.ts'
export { clientCore, connectWith } from '../connect-with.ts'
export { clientProbes } from '../core/base/probes.ts'
export type { ClientCore } from '../core/client-core.ts'
export type { ConsumerCore } from '../core/group/consumer-core.ts'
export type { ConsumerListener, ConsumerSettings } from '../core/group/consumer-settings.ts'
export type { Lease, Verdict, Work } from '../core/group/lease.ts'
export type { CommitOutcome, Half } from '../core/half/half.ts'
export type { Asked, HalfMember } from '../core/half/half-member.ts'
export type { PendingRecord } from '../core/producer/batch.ts'
export type { ProducerCore, ProducerSettings } from '../core/producer/producer-core.ts'
export type {
  FetchedBatch,
  ReaderCore,
  ReaderListener,
  ReaderSettings,
  StartFrom,
} from '../core/reader/reader.ts'
export { EncodedRecord } from '../producer/send.ts'
export { withStoreCaller } from '../stores/caller.ts'
export { streamRecord } from '../stream/stream-record.ts'
export type { ByteLink, ByteLinkHandlers, ByteNetwork } from '../transport/byte-link.ts'
export { byteLinkOpener } from '../transport/byte-link.ts'
export type { LinkSecurity } from '../transport/handshake.ts'
export type { Link, LinkMessage, LinkOpener, RequestFailure } from '../transport/link.ts'
