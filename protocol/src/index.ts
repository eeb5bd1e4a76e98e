// The protocol between quorate clients and nodes. It consists of pure codecs and tables, with no
// IO, clock or randomness. A produced record passes through record-codec (in the producer),
// record-batch (wherever batches are handled), api-codec and nats-writer (sending), and nats-parser
// (receiving).

export type { PageRequest } from './bodies/body-fields.ts'
export type {
  CanStopReply,
  CanStopZoneReply,
  ClusterMember,
  ClusterStatus,
  CriticalShard as CriticalGroup,
  Degradation,
  DegradeReply,
  DegradeRequest,
  FillingLimit,
  GiveUpReply,
  GiveUpRequest,
  MoveInFlight,
  MoveReply,
  MoveRequest,
  NodeAddReply,
  NodeAddRequest,
  NodeDamage,
  NodeRequest,
  NodeState,
  NodeStatus,
  PartitionMove,
  RebalanceReply,
  RebalanceRequest,
  ShardName as GroupName,
  TimeAhead,
  UnderReplicated,
  UnreachableNode,
} from './bodies/cluster-bodies.ts'
export type {
  DeadLetter,
  DeadLetterFilter,
  DeadLettersReply,
  DeadLettersRequest,
  DeadLettersTaken,
  ListedDeadLetter,
  ParkedRecord,
  SelectionReply,
  SelectionRequest,
  Selector,
  TakeDeadLetters,
} from './bodies/dead-letter-bodies.ts'
export { originHeader } from './bodies/dead-letter-bodies.ts'
export type {
  BacklogVerdict,
  DiagnoseReply,
  DiagnoseRequest,
  Diagnosis,
  Evidence,
  Finding,
  MemberEvidence,
  Rates,
  RemedyStep,
  Scale,
} from './bodies/diagnosis-bodies.ts'
export type {
  GroupDescribeReply,
  GroupDescription,
  GroupListReply,
  GroupMember,
  GroupPartition,
  GroupReply,
  GroupReset,
  GroupResetRequest,
  GroupSettings,
  GroupStart,
  GroupSummary,
  HeaderFilter,
  JoinedTopic,
  JoinReply,
  JoinRequest,
  MemberSettings,
  OrderBy,
  Rate,
  RetryPolicy,
  UnhandledCounts,
  UnhandledReason,
} from './bodies/group-bodies.ts'
export type {
  HandlerTimes,
  InFlightRecord,
  InFlightReply,
  InFlightRequest,
  LoopReport,
  MemberDescription,
  MemberError,
  MemberReport,
  MembersReply,
  RunningHandler,
  SessionMember,
  SessionReply,
  SessionRequest,
} from './bodies/member-bodies.ts'
export { reportLimits } from './bodies/member-bodies.ts'
export type {
  AlterRequest,
  CreateRequest,
  DeleteReply,
  LeaderEvent,
  LeaderHint,
  LeaderReply,
  LeaderRequest,
  ListReply,
  ListRequest,
  NodeAddress,
  NodeOfLeader,
  OffsetsReply,
  OffsetsRequest,
  PartitionDescription,
  ProduceReply,
  ProducerReply,
  ReplicaDescription,
  ReplicaState,
  Route,
  RoutePartition,
  RouteRequest,
  TopicDescription,
  TopicSummary,
  UnreachableReplica,
} from './bodies/topic-bodies.ts'
export type {
  FailedAttempt,
  FindKeyReply,
  FindKeyRequest,
  GroupTrace,
  RecordState,
  RecordTrace,
  Sender,
  TraceRequest,
} from './bodies/trace-bodies.ts'
export type {
  ClockReply,
  DecisionReply,
  TransactionCheckRequest,
  TransactionDecideRequest,
  TransactionListReply,
  TransactionListRequest,
  TransactionSummary,
} from './bodies/transaction-bodies.ts'
export { allocate, readInt64, readUint64, viewOf, writeInt64, writeUint64 } from './bytes/bytes.ts'
export { ChunkCursor } from './bytes/chunk-cursor.ts'
export type { Chunks } from './bytes/chunks.ts'
export { chunksOf, emptyChunks, joinChunks, sliceChunks } from './bytes/chunks.ts'
export { crc32c } from './bytes/crc32c.ts'
export { FieldReader, FieldWriter } from './bytes/fields.ts'
export type {
  BundleResult,
  FetchReply,
  FetchRequest,
  WriteItem,
  WriteResult,
} from './codecs/api-codec.ts'
export {
  decodeFetchReply,
  decodeFetchRequest,
  decodeWriteReply,
  decodeWriteRequest,
  encodeFetchReply,
  encodeFetchRequest,
  encodeWriteReply,
  encodeWriteRequest,
} from './codecs/api-codec.ts'
export type { Bundle, BundledRecord, IdempotencyHashes, Receipt } from './codecs/bundle-codec.ts'
export {
  decodeBundle,
  encodeBundle,
  readReceipt,
  receiptBytes,
  writeReceipt,
} from './codecs/bundle-codec.ts'
export type {
  Check,
  CheckAnswer,
  ChecksReply,
  ChecksRequest,
  Decision,
  HalfName,
} from './codecs/check-codec.ts'
export { checkLimits, decodeChecksReply, encodeChecksReply } from './codecs/check-codec.ts'
export type { Credit, SessionHead } from './codecs/session-head.ts'
export type {
  Settlement,
  SettlementKind,
  SettlementResult,
  SettleReply,
} from './codecs/settle-codec.ts'
export {
  decodeSettleReply,
  encodeSettleReply,
  encodeSettleRequest,
  keptError,
  SettleRequestReader,
} from './codecs/settle-codec.ts'
export type {
  DeliveryFields,
  RunName,
  TakenRecord,
  TakeReply,
  TakeRequest,
} from './codecs/take-codec.ts'
export {
  decodeTakeReply,
  decodeTakeRequest,
  encodeTakeRequest,
  TakeReplyWriter,
} from './codecs/take-codec.ts'
export {
  decodeTransactReply,
  decodeTransactRequest,
  encodeTransactReply,
  encodeTransactRequest,
  readHalfOwner,
  readPartitionName,
  writeHalfOwner,
  writePartitionName,
} from './codecs/transact-codec.ts'
export type {
  CommitOperation,
  HalfOwner,
  HeldPart,
  PartitionName,
  TransactionAck,
  TransactOperation,
  TransactReply,
  TransactRequest,
  TransactResult,
  Verdict,
} from './codecs/transact-types.ts'
export { heldLimits } from './common/held-limits.ts'
export {
  maxBatchBytes,
  maxBatchRecords,
  maxControlLineBytes,
  maxDecompressedBytes,
  maxDetailLength,
  maxHeaders,
  maxLetterBatchBytes,
  maxPayloadBytes,
  maxTopicNameLength,
  maxWriteItems,
} from './common/limits.ts'
export {
  deadlineOf,
  keyOfTransaction,
  transactionId,
  transactionIdOf,
  transactionKey,
} from './common/transaction-id.ts'
export type { Compression } from './compression/compression.ts'
export { checkCompression } from './compression/compression.ts'
export type {
  ErrorBody,
  ErrorCode,
  ErrorRow,
  Outcome,
  QuorateErrorOptions,
} from './errors/error.ts'
export {
  errorBody,
  errorByCode,
  errorByNumber,
  errorOfBody,
  errorTable,
  isErrorCode,
  QuorateError,
} from './errors/error.ts'
export { nearestName } from './errors/near-name.ts'
export type { HeaderSource, NatsHeaders, NatsStatus } from './nats/nats-headers.ts'
export { decodeHeaders, encodeHeaders } from './nats/nats-headers.ts'
export type {
  NatsClientEvents,
  NatsDelivery,
  NatsMessage,
  NatsParserLimits,
  NatsServerEvents,
  ProtocolErrorKind,
} from './nats/nats-parser.ts'
export { NatsParser } from './nats/nats-parser.ts'
export { natsWriter } from './nats/nats-writer.ts'
export type { ApiSubject } from './nats/subjects.ts'
export {
  ackSubject,
  apiPrefix,
  apiSubject,
  clusterIdField,
  headerNames,
  isReserved,
  leaderEventSubject,
  nextHeaders,
  parseApiSubject,
  subjectMatches,
  topicNameRule,
  topicPatternRule,
  validPattern,
  validSubject,
  validTopicName,
  validTopicPattern,
} from './nats/subjects.ts'
export type { Verb, VerbRow } from './operations/operations.ts'
export { verbTable } from './operations/operations.ts'
export {
  defaultRetry,
  groupNameRule,
  rateStepMs,
  validGroupName,
} from './options/group-settings.ts'
export type { Importance, Intake } from './options/intake.ts'
export { carriedBy, carrying, importances, isCarried, slowedDetail } from './options/intake.ts'
export { expiryHeader, expiryHeaderBytes, expiryOf, neverMs, withExpiry } from './records/expiry.ts'
export {
  type DeathCause,
  decodeLetterCopy,
  encodeLetterCopy,
  isLetterTopic,
  type LetterCopy,
  letterTopicName,
  messageIdOf,
  originalOf,
  type PlacedRecord,
  replayPartition,
  resetsOf,
} from './records/letter-copy.ts'
export { murmur2, partitionForKey } from './records/partitioner.ts'
export type { BatchHeader, SplitBatch } from './records/record-batch.ts'
export {
  batchCrcFrom,
  batchHeaderBytes,
  holdsLetters,
  letterBatchFields,
  readBatchHeader,
  splitBatches,
  stampBatch,
  stampInPlace,
  validateBatch,
} from './records/record-batch.ts'
export type {
  BatchFields,
  DecodedRecord,
  RecordHeader,
  RecordInput,
} from './records/record-codec.ts'
export { decodeBatch, encodeBatch, recordByteLength } from './records/record-codec.ts'
export { recordContent as deadLetterContent, shortKey } from './records/record-content.ts'
export type { HeaderTest } from './records/record-walk.ts'
export { WalkedBatch } from './records/record-walk.ts'
