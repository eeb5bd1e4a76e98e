// `@quorate/protocol/browser` holds the tables and functions that the console bundles. Unlike the other entries, it
// loads nothing that needs Node. It is not a public API, and any release may change it.
export { backupGrant, grantRights, roles } from './bodies/access-bodies.ts'
export { quotaNames } from './bodies/quota-bodies.ts'
export { pausedDueMs } from './common/held-limits.ts'
export { hasErrorLine } from './errors/error-pattern.ts'
export { type CommandFlags, commandWords, shellWord } from './errors/shell.ts'
export { verdictTitle } from './errors/verdict-titles.ts'
export { kafkaTopicName } from './kafka/kafka-names.ts'
export { type HttpRouteId, httpApiPrefix, httpRoutes } from './operations/http-routes.ts'
export { parseQuotaLimit, quotaLimitText, quotaOptions } from './options/quota-options.ts'
export {
  deletesData,
  isIgnoredOption,
  type TopicOption,
  topicOptionList,
  topicOptionText,
  unlimited,
} from './options/topic-options.ts'
export {
  counted,
  durationText,
  durationUnits,
  inLargestUnit,
  parseAmount,
  sizeUnits,
} from './options/units.ts'
export { nearExpiry } from './security/certificate-life.ts'
