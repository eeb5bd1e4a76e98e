// `quorate cluster lock` makes every client log in and enforces its rights. `unlock` is the way back.

import type { Client } from '@quorate/client'
import { QuorateError } from '@quorate/protocol'
import { type AccessChange, callOperation, type UserDescription } from '@quorate/protocol/private'
import type { CliCommand } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { GuidedError } from '../common/errors.ts'
import { printResult, table } from '../common/output.ts'
import type { Target } from '../common/target.ts'
import { type ClientOptions, withClient } from './connection.ts'
import { listUsers, userRow, warnOfUnconfirmed } from './requests.ts'

interface LockOptions extends ClientOptions {
  readonly force?: boolean
  readonly yes?: boolean
}

export function addLock(cluster: CliCommand): void {
  cluster
    .command('lock')
    .clientOptions()
    .description('make every client log in, and refuse everything that has not been granted')
    .option(
      '--force',
      'lock even if a client without a login is connected, or a refusal was audited in the last five minutes',
    )
    .option('--yes', 'do not ask for confirmation')
    .example('quorate cluster lock --credentials ada.json')
    .action(runLock)
  cluster
    .command('unlock')
    .clientOptions()
    .description('allow everything to every client again; missing rights are then only audited')
    .example('quorate cluster unlock --credentials ada.json')
    .action(runUnlock)
}

async function runLock(options: LockOptions): Promise<void> {
  const { locked, users } = await withClient(options, (client, target) => {
    requireLogin(target)
    return listUsers(client)
  })
  // While the cluster is open, anybody can add a user, so the admin has to see who will keep access.
  if (!locked) process.stderr.write(usersText(users))
  if (!locked && options.yes !== true) {
    const question = 'lock the cluster? All other clients will be refused.'
    await confirmByName(question, 'lock', 'the cluster was not locked')
  }
  const body = { locked: true, ...(options.force && { force: true }) }
  const change = await withClient(options, (client) =>
    setLock(client, body).catch(adviseOnObstacle),
  )
  printResult(
    options.output,
    { locked: true, ...change },
    `the cluster ${locked ? 'was already' : 'is'} locked`,
  )
  warnOfUnconfirmed(change)
  if (locked) return
  const now = await withClient(options, listUsers)
  process.stderr.write(changedUsersText(users, now.users))
}

/** Returns a warning about the users that differ from those shown. Until the lock, anybody could still change them. */
export function changedUsersText(
  shown: readonly UserDescription[],
  now: readonly UserDescription[],
): string {
  const known = new Set(shown.map((user) => JSON.stringify(user)))
  const changed = now.filter((user) => !known.has(JSON.stringify(user)))
  if (changed.length === 0) return ''
  return `warning: these users were added or changed before the lock took effect; remove any that you do not know:\n${table(changed.map(userRow))}\n`
}

/** The node refuses a lock that could shut clients out with QUORATE_INVALID_ARGUMENT. */
function adviseOnObstacle(error: unknown): never {
  if (!(error instanceof QuorateError) || error.code !== 'QUORATE_INVALID_ARGUMENT') throw error
  throw new GuidedError(error, {
    next: "find these clients by the events audit.refused and audit.login-failed in the nodes' logs, and give them credentials and grants",
  })
}

async function runUnlock(options: ClientOptions): Promise<void> {
  const change = await withClient(options, (client, target) => {
    requireLogin(target)
    return setLock(client, { locked: false })
  })
  printResult(options.output, { locked: false, ...change }, 'the cluster is open')
  process.stderr.write(
    'note: a node that listens beyond loopback without --insecure still requires logins and enforces rights\n',
  )
  warnOfUnconfirmed(change)
}

/** Fails before a request is sent, because the node would audit the refusal, which then delays the lock. */
function requireLogin({ kind }: Target): void {
  if (kind !== 'anonymous') return
  throw new QuorateError('QUORATE_PERMISSION', 'only an admin who is logged in can lock or unlock')
}

function setLock(
  { admin }: Client,
  body: { locked: boolean; force?: boolean },
): Promise<AccessChange> {
  return callOperation(admin, { verb: 'lock', body })
}

function usersText(users: readonly UserDescription[]): string {
  if (users.length === 0) return 'the cluster has no users, so only --plan and --data will log in\n'
  return `these users will be able to log in:\n${table(users.map(userRow))}\n`
}
