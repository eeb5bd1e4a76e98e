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
} from './bodies/access-bodies.ts'
export type {
  ChangesReply,
  ClusterChange,
  ConnectionSummary,
  PartitionSummary,
  RatesReply,
  ReplicaSummary,
  TopicUsage,
} from './bodies/activity-bodies.ts'
export { connectionSummary } from './bodies/activity-bodies.ts'
export { requestLimits } from './bodies/body-fields.ts'
export { fillingLimit } from './bodies/cluster-bodies.ts'
export { deadLetter } from './bodies/dead-letter-bodies.ts'
export {
  groupMember,
  groupPartition,
  type JoinBody,
  unhandledCounts,
} from './bodies/group-bodies.ts'
export { inFlightRecord, memberDescription, refusedSendsStep } from './bodies/member-bodies.ts'
export {
  changedQuota,
  type Quota,
  type QuotaChange,
  type QuotaName,
  quota,
  quotaChange,
  quotaLimit,
  quotaNames,
  quotaRateMin,
} from './bodies/quota-bodies.ts'
export { type ReceivedMessage, receivedMessage } from './bodies/receive-bodies.ts'
export {
  duration,
  type ReadRecord,
  type RecordContent,
  readRecord,
} from './bodies/record-bodies.ts'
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
} from './bodies/send-bodies.ts'
export { failedAttempt } from './bodies/trace-bodies.ts'
export { transactionSummary } from './bodies/transaction-bodies.ts'
export { type UserUsage, userUsage } from './bodies/user-usage-bodies.ts'
export { copyHead } from './bytes/chunks.ts'
export { crc32cBetween, crc32cOfRange, useNativeCrc32c } from './bytes/crc32c.ts'
export { hex32 } from './bytes/hex.ts'
export { shortList, takeFirst } from './bytes/short-list.ts'
export { readUtf8, utf8Bytes } from './bytes/utf8.ts'
export {
  skipField,
  VarintReader,
  varintByteLength,
  varlongByteLength,
  writeVarint,
  writeVarlong,
} from './bytes/varint.ts'
export {
  noProducer,
  type Recurrence,
  readRecurrence,
  writeRecurrence,
} from './codecs/bundle-codec.ts'
export {
  leaseName,
  type NextRequest,
  type PlainAck,
  type PlainAckReply,
  type PlainLease,
  type PlainMessage,
  type PlainRecord,
  type PlainSettle,
  type PlainSettleKind,
  parseLease,
} from './codecs/plain-types.ts'
export { type DelayedName, delayedId, parseDelayedId } from './common/delayed-id.ts'
export { groupBy } from './common/group-by.ts'
export {
  maxFrameBytes,
  maxKafkaBatchBytes,
  maxLargeBatchBytes,
  maxLargeFrameBytes,
  maxStoredBatchBytes,
  maxStoredLargeBytes,
} from './common/limits.ts'
export { furtherAheadMs, furthestDeadlineMs } from './common/transaction-id.ts'
export {
  compress,
  compressionNumber,
  decompress,
  type StoredCompression,
} from './compression/compression.ts'
export { decodeLz77InSteps, isLz77Format } from './compression/lz77/decode.ts'
export { invalid, lastTimeMs, shown } from './errors/arguments.ts'
export { errorPattern, hasErrorLine } from './errors/error-pattern.ts'
export { refusalText } from './errors/receipt-text.ts'
export { verdictTitle } from './errors/verdict-titles.ts'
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
  anyGroupNameRule,
  isKafkaInternalTopic,
  kafkaTopicName,
  validKafkaGroupName,
} from './kafka/kafka-names.ts'
export type { KafkaProducer, KafkaProducerId } from './kafka/kafka-transaction-operations.ts'
export {
  type BackupCutReply,
  type BackupLogsReply,
  type BackupReadRequest,
  type BackupRecentRequest,
  recentReadLimits,
} from './operations/backup-operations.ts'
export {
  callOperation,
  nodeRequester,
  type OperationAttempt,
  operationSender,
  type RequestBody,
  type RequestNode,
  requesterOf,
} from './operations/call-operation.ts'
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
} from './operations/feature-levels.ts'
export {
  type DemoLoadState,
  type HttpRoute,
  type HttpRouteId,
  type HttpSession,
  httpApiPrefix,
  httpRoutes,
  type PlaygroundAction,
  type PlaygroundState,
} from './operations/http-routes.ts'
export type { BodySchema, Operation } from './operations/operation.ts'
export {
  operationOf,
  operations,
  type ReplyOf,
  type RequestOf,
  type SubjectVerb,
} from './operations/operations.ts'
export {
  type GroupUse,
  type Invocation,
  type Need,
  onGroup,
  onTopic,
  onTopicId,
  type TopicUse,
  transactNeeds,
} from './operations/rights.ts'
export { isByTimestamp } from './options/by-timestamp.ts'
export { cronLengthMax } from './options/cron-expression.ts'
export {
  looksLikeTimestamp,
  quietDurationMs,
  rfc3339Ms,
  timestampText,
} from './options/duration.ts'
export {
  cancellingDueMs,
  delayedBundleBytesMax,
  delayMsMax,
  idempotencyHashes,
  idempotencyKeyHash,
  largeRecordAdvice,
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
} from './options/send-terms.ts'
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
} from './options/topic-options.ts'
export { deadLetterQueueOf } from './records/letter-copy.ts'
export { gapText, type OffsetGap, OffsetGaps } from './records/offset-gaps.ts'
export {
  appendTimeAttributes,
  appendTimestampOf,
  nativeBatchBytesMax,
  sealBatch,
  validateKafkaBatch,
  withAppendTime,
  withoutAppendTime,
  withoutTransactionalFlag,
  writeBatchHeader,
} from './records/record-batch.ts'
export { binaryHeaders, recordContent } from './records/record-content.ts'
export {
  identityOf,
  isOfPartition,
  tagBatch,
  tagOf,
  tickIdentity,
} from './records/record-identity.ts'
export {
  type AnyFields,
  type Fields,
  type JsonSchema,
  type Schema,
  type SchemaWithin,
  type Shape,
  s,
  type ValueOf,
} from './schema/schema.ts'
export { Mismatch, matches, readJson, readValue, ruleOf, validated } from './schema/schema-check.ts'
export { nearExpiry } from './security/certificate-life.ts'
export {
  type CredentialsFile,
  fileBytes,
  fileText,
  type LoginCredentials,
  type LoginFiles,
  loginOf,
  readCredentials,
} from './security/credentials-file.ts'
export { decodeNkeySeed, decodePublicNkey, encodePublicNkey } from './security/nkey.ts'
export {
  isCertificateBlock,
  type PemBlock,
  type PemContent,
  pemLabels,
  pemText,
  readPem,
  splitPem,
  whyNoCertificate,
} from './security/pem.ts'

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
export { PieceGatherer } from './bytes/piece-gatherer.ts'
export { utf8ByteLength, writeUtf8 } from './bytes/utf8.ts'
export { encodeSettleRanges } from './codecs/settle-codec.ts'
export { pausedDueMs } from './common/held-limits.ts'
export { RecentValues } from './common/recent-values.ts'
export { transferMs } from './common/transfer-time.ts'
export { zstdFrames } from './compression/zstd-frames.ts'
export { type CommandFlags, commandWords, shellLine, shellWord } from './errors/shell.ts'
export type {
  KafkaCommit,
  KafkaGroupDescription,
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
} from './kafka/kafka-group-operations.ts'
export { limitTexts } from './operations/changes.ts'
export { allowsLargeRecords, kafkaBatchLimit, nativeBatchLimit } from './options/batch-limits.ts'
export { parseQuotaLimit, quotaLimitText, quotaOptions } from './options/quota-options.ts'
export {
  overdueTicksDetail,
  recurrenceOf,
  schedulesMax,
  timeZoneLengthMax,
} from './options/recurrence.ts'
export {
  deletesData,
  isIgnoredOption,
  topicOptionText,
  withoutDataLoss,
} from './options/topic-options.ts'
export {
  counted,
  durationText,
  durationUnits,
  inLargestUnit,
  parseAmount,
  sizeText,
  sizeUnits,
  type Units,
} from './options/units.ts'
export { compactRecord } from './records/compact-record.ts'
export { EncodedHeaders, headerCount, separateHeaders } from './records/encoded-headers.ts'
export { withExpiry } from './records/expiry.ts'
export { validateNativeBatch } from './records/record-batch.ts'
export {
  type CopiedRecord,
  decodeHeaders,
  decodeRecords,
  encodeBatchWithin,
  headerObjectsMax,
  plainRecordsOf,
  storedNameOf,
} from './records/record-codec.ts'
export { RecordIndex, skipToHeaders } from './records/record-index.ts'
export { type StoredForm, storedForm } from './records/stored-form.ts'
