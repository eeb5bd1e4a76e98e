// Runs the Kafka requests that read or change ACLs, SCRAM credentials and client quotas. A change has two operations.
// The first validates the request and plans one metadata command. The second commits it, so the audit log shows what
// really changes, such as the grants that a filter has matched. A request is applied as a whole or not at all.

import { QuorateError } from '@quorate/protocol'
import { invalid, limitTexts } from '@quorate/protocol/private'
import type { AccessTable, StoredGrant } from '../../access/table.ts'
import { scramMechanisms } from '../../access/verifiers.ts'
import { KafkaArgumentError, kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { CallResult } from '../../api/request.ts'
import { alteredUsers } from '../../metadata/altered-users.ts'
import type { AlterUsers, UserAlteration } from '../../metadata/commands.ts'
import { jsonBytes } from '../../metadata/group-settings.ts'
import type { Steps } from '../../scheduling/steps.ts'
import type { Task } from '../../scheduling/task.ts'
import { changeAccess } from '../access/users.ts'
import type { Needs } from '../common/context.ts'
import { catchUp, synchronize } from '../common/metadata.ts'
import { attempt } from './operations.ts'
import type { SessionExchange } from './session.ts'

type Context = Needs<'guard'>
export type AccessPlan = Pick<AlterUsers, 'users' | 'defaultQuota'>

/** The audit record of a change must list all of it, and has room for this many characters. */
const descriptionLengthMax = 65_536
const planBytesMax = 512 * 1024
const messagesMax = 1000

export interface ItemStatus {
  readonly errorCode: number
  readonly errorMessage: string | null
}

export const success: ItemStatus = { errorCode: kafkaErrors.NONE, errorMessage: null }

export function statusOf(outcome: CallResult<unknown>): ItemStatus {
  if ('value' in outcome) return success
  const { error } = outcome
  // Kafka's other retriable codes are about partitions, and administration tools do not expect them here.
  const usual = error.retriable
    ? kafkaErrors.REQUEST_TIMED_OUT
    : kafkaErrorOf(error, { QUORATE_PERMISSION: 'CLUSTER_AUTHORIZATION_FAILED' })
  return {
    errorCode: error instanceof KafkaArgumentError ? error.kafkaCode : usual,
    errorMessage: error.message,
  }
}

/** Returns what `read` finds in the access table, if the caller is an administrator. */
export function readAccess<Result>(
  exchange: SessionExchange,
  read: (table: AccessTable) => Steps<Result>,
): Task<CallResult<Result>> {
  return attempt(exchange, 'kafka-read-access', { body: {} }, function* (context, { caller }) {
    yield* catchUp(context)
    return yield* context.shares.paced(caller, read(tableOf(context)))
  })
}

/**
 * Applies the plan that `plan` makes from the latest access table, and returns it. `plan` throws if the request is not
 * valid. With `validateOnly`, nothing is changed.
 */
export function* alterAccess<Plan extends AccessPlan>(
  exchange: SessionExchange,
  plan: (table: AccessTable) => Steps<Plan>,
  validateOnly = false,
): Task<CallResult<Plan>> {
  const planned = yield* attempt(
    exchange,
    'kafka-read-access',
    { body: {} },
    function* (context, { caller }) {
      yield* synchronize(context)
      const made = yield* context.shares.paced(caller, plan(tableOf(context)))
      if (descriptionOf(made).length > descriptionLengthMax || jsonBytes(made.users) > planBytesMax)
        throw tooLarge()
      const users = validateOnly
        ? alteredUsers(context.metadata().state.access, made.users, 0)
        : undefined
      if (typeof users === 'string') throw invalid(users)
      return made
    },
  )
  if ('error' in planned || validateOnly) return planned
  const { users, defaultQuota } = planned.value
  if (users.length === 0 && defaultQuota === undefined) return planned
  const command = { kind: 'alter-users', users, ...(defaultQuota && { defaultQuota }) } as const
  const body = { description: descriptionOf(command) }
  const outcome = yield* attempt(exchange, 'kafka-alter-access', { body }, (context, request) =>
    changeAccess(context, request, command),
  )
  return 'error' in outcome ? outcome : planned
}

/**
 * Returns the status of each item of a request. All items fail together, and tools show the message of any one of them.
 * Only the first items have the message, which bounds the size of the response.
 */
export function statusAt(status: ItemStatus, index: number): ItemStatus {
  return index < messagesMax ? status : { ...status, errorMessage: null }
}

export function tooLarge(): QuorateError {
  return invalid('the request is too large, so nothing was changed; split it into smaller ones')
}

function tableOf({ guard }: Context): AccessTable {
  const { table } = guard.current
  if (table !== undefined) return table
  throw new QuorateError('QUORATE_NO_LEADER', 'metadata; this node has no access table yet')
}

/** Describes a plan for the audit log, in the words of `user-set`. It mentions no verifier. */
function descriptionOf({ users, defaultQuota }: AccessPlan): string {
  const defaults = defaultQuota && ['default quota', ...limitTexts(defaultQuota)].join(', ')
  return [...users.map(stepText), ...(defaults ? [defaults] : [])].join('; ')
}

function stepText(step: UserAlteration): string {
  const { name, certificate, deleteScram = [], setScram = [] } = step
  const listed = (word: string, grants: readonly StoredGrant[] = []): string[] =>
    grants.map(({ right, on }) => `${word} ${right} ${on}`)
  return [
    certificate === undefined ? `user ${name}` : `user of certificate ${certificate}`,
    ...listed(
      'split',
      step.split?.map(({ whole }) => whole),
    ),
    ...listed('revoke', step.revoke),
    ...listed('grant', step.grant),
    ...deleteScram.map((hash) => `drop ${scramMechanisms[hash]}`),
    ...setScram.map(({ hash }) => `set ${scramMechanisms[hash]}`),
    ...limitTexts(step.quota),
  ].join(', ')
}
