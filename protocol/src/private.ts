// `@quorate/protocol/private` holds what quorate's own client and node share. It is not a public API, and
// any release may change it.

export {
  type AccessChange,
  backupGrant,
  type ExplainRequest,
  type Explanation,
  type Grant,
  type GrantRight,
  grant,
  grantRights,
  ownerName,
  type RoleName,
  roles,
  type UserDescription,
  type UserSetRequest,
  userNamePattern,
  userNameRule,
  type Verifier,
  verifier,
} from './access-bodies.ts'
export type {
  ChangesReply,
  ClusterChange,
  PartitionSummary,
  RatesReply,
  ReplicaSummary,
  TopicUsage,
} from './activity-bodies.ts'
export { invalid, lastTimeMs, shown } from './arguments.ts'
export type { BackupCutReply, BackupLogsReply, BackupReadRequest } from './backup-operations.ts'
export { requestLimits } from './body-fields.ts'
export { noProducer, type Recurrence, readRecurrence, writeRecurrence } from './bundle-codec.ts'
export { isByTimestamp } from './by-timestamp.ts'
export {
  callOperation,
  nodeRequester,
  type OperationAttempt,
  operationSender,
  type RequestBody,
  type RequestNode,
  requesterOf,
} from './call-operation.ts'
export { nearExpiry } from './certificate-life.ts'
export { fillingLimit } from './cluster-bodies.ts'
export { compress, compressionNumber, decompress, type StoredCompression } from './compression.ts'
export { crc32cBetween, useNativeCrc32c } from './crc32c.ts'
export {
  type CredentialsFile,
  type LoginCredentials,
  loginOf,
  readCredentials,
} from './credentials-file.ts'
export { cronLengthMax } from './cron-expression.ts'
export { deadLetter } from './dead-letter-bodies.ts'
export { type DelayedName, delayedId, parseDelayedId } from './delayed-id.ts'
export {
  looksLikeTimestamp,
  quietDurationMs,
  rfc3339Ms,
  timestampText,
} from './duration.ts'
export { errorPattern, hasErrorLine } from './error-pattern.ts'
export { FabricAcceptor } from './fabric/acceptor.ts'
export {
  type Bus,
  type BusListener,
  type BusMessage,
  deniedError,
  FabricError,
  type FabricHost,
  type Unsubscribe,
} from './fabric/bus.ts'
export { FabricEndpoint } from './fabric/endpoint.ts'
export { type FabricLimits, fabricLimits } from './fabric/limits.ts'
export type { FabricStream, StreamHandlers } from './fabric/stream.ts'
export type { StreamRole } from './fabric/stream-message.ts'
export { FabricSubjects, fabricNamePattern, fabricNameRule } from './fabric/subjects.ts'
export { decodeWho, encodeWho, type WhoAnswer } from './fabric/who.ts'
export {
  accessLevel,
  backlogLevel,
  backupLevel,
  backupTimeLevel,
  firstLevel,
  groupSettingsLevel,
  groupsLevel,
  heldLevel,
  kafkaLevel,
  keptMarksLevel,
  reducedTopicsLevel,
  searchLevel,
  sendLevel,
  sizeLevel,
  timerControlLevel,
  timersLevel,
  zonesLevel,
} from './feature-levels.ts'
export { groupMember, groupPartition, type JoinBody, unhandledCounts } from './group-bodies.ts'
export { groupBy } from './group-by.ts'
export { hex32 } from './hex.ts'
export {
  type DemoLoadState,
  type HttpRoute,
  type HttpRouteId,
  type HttpSession,
  httpApiPrefix,
  httpRoutes,
  type PlaygroundAction,
  type PlaygroundState,
} from './http-routes.ts'
export { anyGroupNameRule, kafkaTopicName, validKafkaGroupName } from './kafka-names.ts'
export type {
  KafkaFetch,
  KafkaFetched,
  KafkaFoundOffset,
  KafkaOffsetQuery,
  KafkaPartition,
  KafkaWrite,
  KafkaWritten,
} from './kafka-record-operations.ts'
export type {
  KafkaBroker,
  KafkaConfigChange,
  KafkaConfigEntry,
  KafkaPartitionRoute,
  KafkaTopicReference,
  KafkaTopicRoute,
} from './kafka-topic-operations.ts'
export type { KafkaProducer, KafkaProducerId } from './kafka-transaction-operations.ts'
export { deadLetterQueueOf } from './letter-copy.ts'
export { maxFrameBytes, maxKafkaBatchBytes, maxStoredBatchBytes } from './limits.ts'
export { decodeLz77InSteps, isLz77Format } from './lz77/decode.ts'
export { inFlightRecord, memberDescription, refusedSendsStep } from './member-bodies.ts'
export { decodeNkeySeed, decodePublicNkey, encodePublicNkey } from './nkey.ts'
export { gapText, type OffsetGap, OffsetGaps } from './offset-gaps.ts'
export type { BodySchema, Operation } from './operation.ts'
export {
  operationOf,
  operations,
  type ReplyOf,
  type RequestOf,
  type SubjectVerb,
} from './operations.ts'
export {
  isCertificateBlock,
  type PemBlock,
  type PemContent,
  pemLabels,
  pemText,
  readPem,
  splitPem,
  whyNoCertificate,
} from './pem.ts'
export {
  leaseName,
  type NextRequest,
  type PlainAck,
  type PlainAckReply,
  type PlainLease,
  type PlainMessage,
  type PlainRecord,
  parseLease,
} from './plain-types.ts'
export { refusalText } from './receipt-text.ts'
export { type ReceivedMessage, receivedMessage } from './receive-bodies.ts'
export {
  nativeBatchBytesMax,
  sealBatch,
  validateKafkaBatch,
  withoutTransactionalFlag,
  writeBatchHeader,
} from './record-batch.ts'
export { duration, type ReadRecord, type RecordContent, readRecord } from './record-bodies.ts'
export { binaryHeaders, recordContent } from './record-content.ts'
export { identityOf, isOfPartition, tagBatch, tagOf, tickIdentity } from './record-identity.ts'
export {
  type GroupUse,
  type Invocation,
  type Need,
  onGroup,
  onTopic,
  onTopicId,
  type TopicUse,
  transactNeeds,
} from './rights.ts'
export {
  type AnyFields,
  type Fields,
  type JsonSchema,
  type Schema,
  type SchemaWithin,
  type Shape,
  s,
  type ValueOf,
} from './schema.ts'
export { Mismatch, matches, readJson, readValue, ruleOf, validated } from './schema-check.ts'
export {
  type DelayedRecord,
  delayedRecord,
  errorReply,
  type ListedSchedule,
  listedSchedule,
  type SendRecord,
  type SendRequest,
  type Sent,
  sendHeaders,
  sendRecordsMax,
  sent,
} from './send-bodies.ts'
export {
  cancellingDueMs,
  delayedBundleBytesMax,
  delayMsMax,
  idempotencyHashes,
  idempotencyKeyHash,
  partitionForIdempotency,
  relativeDelay,
  type SendTerms,
  sizeOf,
  sizeRefusal,
  type TimedRecord,
  timedRecord,
  timerHash,
  timerKey,
  timerName,
  ttlMsOf,
} from './send-terms.ts'
export {
  collectTopicOptions,
  levelOfOptions,
  type TopicOption,
  type TopicOptionName,
  type TopicOptionValues,
  topicOption,
  topicOptionList,
  topicOptions,
  unlimited,
} from './topic-options.ts'
export { failedAttempt } from './trace-bodies.ts'
export { transactionSummary } from './transaction-bodies.ts'
export { furtherAheadMs, furthestDeadlineMs } from './transaction-id.ts'
export { readUtf8, utf8Bytes } from './utf8.ts'
export {
  skipField,
  VarintReader,
  varintByteLength,
  varlongByteLength,
  writeVarint,
  writeVarlong,
} from './varint.ts'
export { verdictTitle } from './verdict-titles.ts'

/** Whether a topic name or pattern contains `*` or `>`. It does not check that the pattern is valid. */
export function hasWildcard(pattern: string): boolean {
  return /[*>]/.test(pattern)
}

/**
 * A private consumer option for `quorate consume`. The consumer joins without changing the group's settings. A
 * topic that is new to the group inherits the group's settings.
 */
export const keepSettings: unique symbol = Symbol.for('quorate.keepSettings')

/**
 * A private call option for the command line's searches, which have a long overall `timeout`. It limits each single
 * request to the default timeout, so that the call fails soon if the cluster stops answering.
 */
export const needsProgress: unique symbol = Symbol.for('quorate.needsProgress')

/**
 * A private option of `connect`, whose value is a `SecretLogin`. The command line uses it to log in with the cluster
 * secret.
 */
export const secretLogin: unique symbol = Symbol.for('quorate.secretLogin')

/**
 * A login in which the client and the node prove to each other that they know the cluster secret. The client uses TLS
 * whenever the node offers it, and does not verify the certificate, because the proofs cover the TLS session.
 *
 * `info` is the node's first INFO, and `exporter` is the session's exporter value (RFC 9266) in hexadecimal digits, or
 * an empty string without TLS. The result is undefined if the client should connect without a login. Otherwise the
 * client adds `fields` to its CONNECT, and uses the link only after an INFO for which `accepts` is true. If the function
 * throws, the connection attempt fails with that error.
 */
export type SecretLogin = (
  info: Readonly<Record<string, unknown>>,
  exporter: string,
) =>
  | {
      readonly fields: Readonly<Record<string, unknown>>
      accepts(info: Readonly<Record<string, unknown>>): boolean
    }
  | undefined

/** The label and length with which both ends of a TLS session compute its exporter value (RFC 9266). */
export const tlsExporter = { label: 'EXPORTER-Channel-Binding', bytes: 32 } as const
export { compactRecord } from './compact-record.ts'
export { EncodedHeaders, headerCount, separateHeaders } from './encoded-headers.ts'
export { withExpiry } from './expiry.ts'
export { pausedDueMs } from './held-limits.ts'
export type {
  KafkaCommit,
  KafkaGroupDescription,
  KafkaGroupListing,
  KafkaGroupState,
  KafkaJoin,
  KafkaJoinReply,
  KafkaLeaveReply,
  KafkaMember,
  KafkaMemberName,
  KafkaMembership,
  KafkaOutcome,
  KafkaPartitions,
  KafkaSync,
  KafkaSyncReply,
} from './kafka-group-operations.ts'
export { PieceGatherer } from './piece-gatherer.ts'
export {
  type CopiedRecord,
  decodeHeaders,
  decodeRecords,
  headerObjectsMax,
  plainRecordsOf,
  storedNameOf,
} from './record-codec.ts'
export { RecordIndex, skipToHeaders } from './record-index.ts'
export { overdueTicksDetail, recurrenceOf, schedulesMax, timeZoneLengthMax } from './recurrence.ts'
export { encodeSettleRanges } from './settle-codec.ts'
export { type CommandFlags, commandWords, shellLine, shellWord } from './shell.ts'
export { type StoredForm, storedForm } from './stored-form.ts'
export { deletesData, isIgnoredOption, topicOptionText, withoutDataLoss } from './topic-options.ts'
export {
  counted,
  durationText,
  durationUnits,
  inLargestUnit,
  parseAmount,
  sizeText,
  sizeUnits,
  type Units,
} from './units.ts'
export { utf8ByteLength, writeUtf8 } from './utf8.ts'
export { zstdFrames } from './zstd-frames.ts'
