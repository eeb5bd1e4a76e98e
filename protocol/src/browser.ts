// `@quorate/protocol/browser` holds the tables and functions that the console bundles. Unlike the other entries, it
// loads nothing that needs Node. It is not a public API, and any release may change it.
export { backupGrant, grantRights, roles } from './access-bodies.ts'
export { nearExpiry } from './certificate-life.ts'
export { hasErrorLine } from './error-pattern.ts'
export { pausedDueMs } from './held-limits.ts'
export { type HttpRouteId, httpApiPrefix, httpRoutes } from './http-routes.ts'
export { kafkaTopicName } from './kafka-names.ts'
export { type CommandFlags, commandWords, shellWord } from './shell.ts'
export {
  deletesData,
  isIgnoredOption,
  type TopicOption,
  topicOptionList,
  topicOptionText,
  unlimited,
} from './topic-options.ts'
export {
  counted,
  durationText,
  durationUnits,
  inLargestUnit,
  parseAmount,
  sizeUnits,
} from './units.ts'
export { verdictTitle } from './verdict-titles.ts'
