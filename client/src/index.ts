// The public API of the client library. `connect` returns a client, and `topic` describes what it sends
// and reads.

export type {
  BacklogVerdict,
  CanStopReply,
  CanStopZoneReply,
  ClusterMember,
  ClusterStatus,
  Compression,
  DeadLetter,
  DeadLetterFilter,
  Decision,
  Degradation,
  DegradeReply,
  DeleteReply,
  Diagnosis,
  ErrorCode,
  Evidence,
  Finding,
  GiveUpReply,
  GroupDescription,
  GroupMember,
  GroupPartition,
  GroupReset,
  GroupSummary,
  GroupTrace,
  InFlightRecord,
  MemberDescription,
  MoveReply,
  NodeAddReply,
  NodeStatus,
  Outcome,
  ParkedRecord,
  PartitionDescription,
  PartitionMove,
  Rate,
  RebalanceReply,
  RecordHeader,
  RecordTrace,
  RemedyStep,
  ReplicaDescription,
  RunningHandler,
  Scale,
  TopicDescription,
  TopicSummary,
  TransactionSummary,
} from '@quorate/protocol'
export { QuorateError } from '@quorate/protocol'
export type { DelayedRecord } from '@quorate/protocol/private'
export type {
  AddNodeOptions,
  AlterTopicOptions,
  CreateTopicOptions,
  GiveUpNodeOptions,
  OffsetsOptions,
  PartitionOffset,
  RebalanceOptions,
  ReplaceNodeOptions,
} from './admin/admin.ts'
export { Admin } from './admin/admin.ts'
export type { ListDelayedOptions } from './admin/delayed.ts'
export type { ResetGroupOptions } from './admin/groups.ts'
export type {
  ForwardOptions,
  ParkOptions,
  RecordSelector,
  ReplayParkedOptions,
  SelectionOptions,
  SelectionProgress,
} from './admin/selection.ts'
export type { TraceOptions } from './admin/trace.ts'
export { Client } from './client.ts'
export type { Duration } from './common/duration.ts'
export { DecodeFailedError, OffsetOutOfRangeError } from './common/errors.ts'
export { RetryAfterError, TerminalError } from './common/handler-errors.ts'
export type { CallSettings } from './common/options.ts'
export type { ConnectOptions } from './connect.ts'
export { connect } from './connect.ts'
export type { Consumer } from './consumer/consumer.ts'
export type {
  ConsumeBatchOptions,
  ConsumeOptions,
  GroupOptions,
  GroupStreamOptions,
  RetryOptions,
} from './consumer/group-options.ts'
export type { ManualMessage, Message } from './consumer/message.ts'
export type { MessageStream } from './consumer/message-stream.ts'
export {
  cancelTimer,
  type TransactionalSend,
  type TransactionalSendOptions,
} from './producer/collector.ts'
export type { HalfMessage, HalfMessageOptions, HalfMessages } from './producer/half-messages.ts'
export type { ProducerOptions } from './producer/producer.ts'
export { Producer } from './producer/producer.ts'
export type { ScheduleOptions } from './producer/schedule.ts'
export type {
  DelayedSendOptions,
  DelayedSendResult,
  SendOptions,
  SendResult,
} from './producer/send.ts'
export type { Codec, CodecName } from './records/codec.ts'
export { withTombstones } from './records/tombstones.ts'
export type {
  BytesTopicOptions,
  Key,
  SchemaTopicOptions,
  TextTopicOptions,
  Topic,
  TopicOptions,
} from './records/topic.ts'
export { topic, topics } from './records/topic.ts'
export { memoryStore } from './stores/memory-store.ts'
export type { OnceOptions } from './stores/once/run-once.ts'
export { runOnce } from './stores/once/run-once.ts'
export type { PostgresPool } from './stores/postgres/postgres-store.ts'
export { postgresStore } from './stores/postgres/postgres-store.ts'
export type { DatabaseProducer } from './stores/producer/database-transactions.ts'
export type { RedisStoreOptions } from './stores/redis/redis-store.ts'
export { redisStore } from './stores/redis/redis-store.ts'
export type { SqliteDatabase } from './stores/sqlite/sqlite-store.ts'
export { sqliteStore } from './stores/sqlite/sqlite-store.ts'
export type {
  DatabaseStore,
  Lease,
  Store,
  StoreEntry,
  StoreOptions,
  StoreResult,
} from './stores/store.ts'
export type { StreamFrom, StreamOptions } from './stream/stream.ts'
export { RecordStream } from './stream/stream.ts'
export type { StreamRecord } from './stream/stream-record.ts'
export type { FabricConnection } from './transport/nats-bus.io.ts'
