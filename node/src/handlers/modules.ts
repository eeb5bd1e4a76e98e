// Lists the handler files. An operation or peer method that is added to one of these files needs no entry
// here.

import type { Verb } from '@quorate/protocol'
import { explainModule } from './access/explain.ts'
import { secretModule } from './access/secret.ts'
import { usersModule } from './access/users.ts'
import { changesModule } from './activity/changes.ts'
import { connectionsModule } from './activity/connections.ts'
import { partitionsModule } from './activity/partitions.ts'
import { ratesModule } from './activity/rates.ts'
import { usageModule } from './activity/usage.ts'
import { userTopModule } from './activity/user-top.ts'
import { backupCutModule } from './backup/cut.ts'
import { backupLogsModule } from './backup/logs.ts'
import { giveUpModule } from './cluster/give-up.ts'
import { membershipModule } from './cluster/membership.ts'
import { statusModule } from './cluster/status.ts'
import type { AnyPeerMethod, Handlers } from './common/context.ts'
import { joinModule } from './consumers/join.ts'
import { plainModule } from './consumers/plain.ts'
import { receiveModule } from './consumers/receive.ts'
import { sessionModule } from './consumers/session.ts'
import { settleBatchModule } from './consumers/settle-batch.ts'
import { deadLetterListModule } from './dead-letters/list.ts'
import { deadLetterTakeModule } from './dead-letters/take.ts'
import { diagnoseModule } from './doctor/diagnose.ts'
import { groupChangeModule } from './groups/change.ts'
import { inFlightModule } from './groups/in-flight.ts'
import { membersModule } from './groups/members.ts'
import { overviewModule } from './groups/overview.ts'
import { resetModule } from './groups/reset.ts'
import { selectionModule } from './groups/select.ts'
import { kafkaModule } from './kafka/adapters.ts'
import { browseModule } from './records/browse.ts'
import { cancelModule } from './records/cancel.ts'
import { delayedModule } from './records/delayed.ts'
import { produceModule } from './records/produce.ts'
import { readModule } from './records/read.ts'
import { rescheduleModule } from './records/reschedule.ts'
import { scheduleListModule } from './records/schedule-list.ts'
import { sendModule } from './records/send.ts'
import { sendProducerModule } from './records/send-producer.ts'
import { writeModule } from './records/write.ts'
import { deleteModule } from './topics/delete.ts'
import { describeModule } from './topics/describe.ts'
import { topicOptionsModule } from './topics/options.ts'
import { traceModule } from './trace/trace.ts'
import { decideModule } from './transactions/decide.ts'
import { transactionListModule } from './transactions/list.ts'
import { transactModule } from './transactions/transact.ts'

const modules = [
  backupCutModule,
  backupLogsModule,
  deadLetterListModule,
  deadLetterTakeModule,
  decideModule,
  deleteModule,
  describeModule,
  diagnoseModule,
  giveUpModule,
  groupChangeModule,
  inFlightModule,
  joinModule,
  kafkaModule,
  membersModule,
  membershipModule,
  overviewModule,
  plainModule,
  produceModule,
  readModule,
  resetModule,
  selectionModule,
  sessionModule,
  statusModule,
  topicOptionsModule,
  traceModule,
  transactModule,
  transactionListModule,
  usersModule,
  explainModule,
  secretModule,
  writeModule,
  ratesModule,
  partitionsModule,
  usageModule,
  userTopModule,
  changesModule,
  connectionsModule,
  receiveModule,
  settleBatchModule,
  browseModule,
  cancelModule,
  delayedModule,
  scheduleListModule,
  rescheduleModule,
  sendModule,
  sendProducerModule,
] as const

type Served<Module> = Module extends { readonly operations: infer Operations }
  ? keyof Operations & Verb
  : never

/** The handlers by verb. dispatch.ts does not compile if the table of operations has a verb that is missing here. */
export const handlers: Handlers<Served<(typeof modules)[number]>> = Object.assign(
  {},
  ...modules.map(({ operations }) => operations),
)

export const peerMethods: readonly AnyPeerMethod[] = modules.flatMap((module) => module.peerMethods)
