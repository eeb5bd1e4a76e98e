// `quorate user` adds, lists and removes users, and changes their rights, credentials and quotas.

import type { Client } from '@quorate/client'
import { allowedBy, permissionText } from '@quorate/node/access/rights'
import { QuorateError } from '@quorate/protocol'
import {
  type AccessChange,
  callOperation,
  type Quota,
  shellWord,
  type UserDescription,
  type UserSetRequest,
} from '@quorate/protocol/private'
import type { CliCommand } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { failWithoutReader, printList, printResult } from '../common/output.ts'
import { listSchedules } from '../common/schedules.ts'
import type { Target } from '../common/target.ts'
import { printable } from '../common/text.ts'
import { type ClientOptions, withClient } from './connection.ts'
import {
  type CredentialOptions,
  credentialOptions,
  type NewCredential,
  newCredential,
  wantedCredential,
} from './credential.ts'
import {
  certificateWarning,
  checkOut,
  credentialsFor,
  currentServers,
  withCredentialsFile,
} from './credentials-file.ts'
import {
  type Rights,
  type RightsOptions,
  rightsOf,
  rightsOptions,
  rightsText,
  topicNotes,
  userCommand,
} from './grants.ts'
import {
  defineQuotaCommands,
  type QuotaOptions,
  quotaChangeOf,
  quotaLines,
  withQuotaFlags,
} from './quota.ts'
import { remainingText } from './remaining-schedules.ts'
import {
  checkUser,
  describeUser,
  externalLoginNotes,
  listUsers,
  setUser,
  userRow,
  warnOfUnconfirmed,
} from './requests.ts'

type IssueOptions = ClientOptions & CredentialOptions
type RotateOptions = IssueOptions & { readonly finish?: boolean; readonly cancel?: boolean }

/** What a credentials file still lacks, for each kind of credential whose secret the command never sees. */
const missingFields: Readonly<Record<string, string>> = {
  nkey: 'the seed of the NKey, as the field "nkeySeed"',
  certificate: 'the paths of the certificate and its key, as the fields "certFile" and "keyFile"',
  oidc: 'the path of a file that holds the token, as the field "tokenFile"',
}

export function define(user: CliCommand): void {
  user.example('quorate user add shop --produce orders --out shop.json')
  withQuotaFlags(credentialOptions(rightsOptions(user.command('add <user>').clientOptions())))
    .description('create a user; by default its password is generated, and shown only once')
    .example('quorate user add billing --consume orders --group billing --out billing.json')
    .action(runAdd)
  user
    .command('ls')
    .clientOptions()
    .description('list the users with their roles and grants')
    .example('quorate user ls')
    .action(runList)
  user
    .command('describe <user>')
    .clientOptions()
    .description("show a user's role, grants, quota and kinds of credentials")
    .example('quorate user describe billing')
    .action(runDescribe)
  rightsOptions(user.command('grant <user>').clientOptions())
    .description('give a user more grants, or replace its role')
    .example('quorate user grant billing --produce invoices')
    .action(runGrant)
  rightsOptions(user.command('revoke <user>').clientOptions())
    .description('take grants or the role from a user; its clients have to reconnect')
    .example('quorate user revoke billing --produce invoices')
    .action(runRevoke)
  credentialOptions(user.command('rotate <user>').clientOptions())
    .description(
      'give a user a second credential, by default of the same kind; both work until you run this with --finish',
    )
    .option('--finish', 'drop the older credential, and close the connections that use it')
    .option('--cancel', 'drop the newer credential, and close the connections that use it')
    .example('quorate user rotate billing --out billing-new.json')
    .action(runRotate)
  defineQuotaCommands(user)
  user
    .command('rm <user>')
    .clientOptions()
    .description('remove a user, close its connections, and list its schedules, which keep running')
    .option('--yes', 'do not ask for confirmation')
    .example('quorate user rm billing')
    .action(runRemove)
}

async function runAdd(
  name: string,
  options: IssueOptions & RightsOptions & QuotaOptions,
): Promise<void> {
  checkUser(name)
  const { role, grants } = rightsOf(options)
  const quota = quotaChangeOf(options)
  checkOut(options.out)
  const credential = newCredential(await wantedCredential(options))
  const request = {
    name,
    create: true,
    grant: [...grants],
    ...(role && { role }),
    ...(quota && { quota }),
  }
  await withClient(options, async (client, target) => {
    await issue(client, target, request, credential, options, `created user ${name}`)
    process.stderr.write(await topicNotes(client, grants))
  })
  hintAtGroup(name, { role, grants }, options)
  if (role === undefined && grants.length === 0) {
    const grant = userCommand('grant', name, '--produce TOPIC', options)
    process.stderr.write(`note: ${name} has no rights yet; give it some, for example: ${grant}\n`)
  } else if (role === 'admin' && options.out !== undefined) {
    const line = `export QUORATE_CREDENTIALS=${shellWord(options.out)}`
    process.stderr.write(`next, to run commands as ${name}: ${line}\n`)
  }
}

async function runRotate(name: string, options: RotateOptions): Promise<void> {
  checkUser(name)
  if (options.finish || options.cancel) return endRotation(name, options)
  checkOut(options.out)
  const wanted = await wantedCredential(options)
  const finish = userCommand('rotate', name, '--finish', options)
  const hadNone = await withClient(options, async (client, target) => {
    const user = await describeUser(client, name)
    if (user.credentials.length > 1) {
      const detail = `${name} already has two credentials, because an earlier rotation is unfinished`
      throw new GuidedError(new QuorateError('QUORATE_INVALID_ARGUMENT', detail), {
        next: `if all clients use the newer one, drop the older: ${finish}; otherwise drop the newer: ${userCommand('rotate', name, '--cancel', options)}`,
      })
    }
    const isFirst = user.credentials.length === 0
    const text = `added a ${isFirst ? '' : 'second '}credential to ${name}`
    await issue(client, target, { name }, newCredential(wanted, user), options, text)
    return isFirst
  })
  if (hadNone) return
  process.stderr.write(
    `next, when all clients use the new credential, drop the old one: ${finish}\n`,
  )
}

async function endRotation(name: string, options: RotateOptions): Promise<void> {
  const { finish, cancel, passwordStdin, token, nkey, certificate, oidc, out } = options
  if (finish && cancel) throw new UsageError('give either --finish or --cancel')
  if ((passwordStdin ?? token ?? nkey ?? certificate ?? oidc ?? out) !== undefined) {
    throw new UsageError(
      `${finish ? '--finish' : '--cancel'} makes no credential, so it does not take --password-stdin, --token, --nkey, --certificate, --oidc or --out`,
    )
  }
  const request = finish ? { name, finishRotation: true } : { name, cancelRotation: true }
  const change = await withClient(options, (client) => setUser(client, request))
  const text = `dropped the ${finish ? 'older' : 'newer'} credential of ${name}`
  printResult(options.output, change, text)
  warnOfUnconfirmed(change)
}

/** Stores a new credential, and hands its secret to the user: in the file of `--out`, or else on standard output. */
async function issue(
  client: Client,
  target: Target,
  request: UserSetRequest,
  { verifier, secret, isGenerated }: NewCredential,
  options: IssueOptions,
  text: string,
): Promise<void> {
  const { out } = options
  const servers = out === undefined ? target.servers : await currentServers(client, target, options)
  const content = credentialsFor({ ...target, servers }, request.name, secret)
  const check = userCommand('describe', request.name, '', options)
  failWithoutReader()
  const change = await withCredentialsFile(out, content, check, () =>
    setUser(client, { ...request, credential: verifier }),
  )
  const missing = missingFields[verifier.kind]
  const shown = out === undefined && isGenerated ? secret : {}
  const lines = [
    out === undefined ? text : `${text}, and wrote the credentials to ${out}`,
    // The id is shown, because it may be spelled differently than it was given.
    ...(verifier.kind === 'certificate' ? [`certificate: ${printable(verifier.id)}`] : []),
    ...Object.entries(shown).map(([kind, value]) => `${kind}: ${value}`),
  ]
  const result = { ...change, ...shown, ...(out !== undefined && { file: out }) }
  printResult(options.output, result, lines.join('\n'))
  if (out === undefined && isGenerated) {
    process.stderr.write(`note: store the ${verifier.kind} now, because it cannot be shown again\n`)
  } else if (out !== undefined && missing !== undefined) {
    process.stderr.write(`next: complete ${out} with ${missing}\n`)
  }
  warnOfUnconfirmed(change)
  process.stderr.write(await externalLoginNotes(client, verifier))
  // A node that lacks the change would audit a failed login, which delays a lock.
  if (out !== undefined && missing === undefined && change.unconfirmed.length === 0) {
    process.stderr.write(await certificateWarning(out, content, target))
  }
}

async function runList(options: ClientOptions): Promise<void> {
  const { locked, users } = await withClient(options, listUsers)
  printList(options.output, users, userRow)
  if (users.length === 0) process.stderr.write('the cluster has no users\n')
  else if (!locked) {
    process.stderr.write(
      'note: the cluster is not locked; quorate cluster lock enforces these rights\n',
    )
  }
}

async function runDescribe(name: string, options: ClientOptions): Promise<void> {
  checkUser(name)
  const { users, defaultQuota } = await withClient(options, ({ admin }) =>
    callOperation(admin, { verb: 'user-list', body: { name } }),
  )
  const [user] = users
  if (user === undefined) throw new QuorateError('QUORATE_UNKNOWN_USER', name)
  printResult(options.output, user, userText(user, defaultQuota))
}

function userText(user: UserDescription, defaultQuota?: Quota): string {
  const { name, role, credentials, certificates = [], claims = [], scram, grants, quota } = user
  const limits = quotaLines(quota, defaultQuota)
  const rotation = credentials.length > 1 ? ' (a rotation is unfinished)' : ''
  return [
    `user: ${name}`,
    `role: ${role ?? 'none'}`,
    `credentials: ${credentials.join(', ') || 'none'}${rotation}`,
    ...(scram === undefined
      ? []
      : [`  a Kafka tool has set the password, for ${scram.join(' and ')}`]),
    ...certificates.map((id) => `  --certificate ${printable(shellWord(id))}`),
    ...claims.map((claim) => `  --oidc ${printable(shellWord(claim))}`),
    ...(limits.length === 0 ? [] : ['quota:', ...limits]),
    grants.length === 0 ? 'grants: none' : 'grants:',
    ...grants.map((grant) => `  ${rightsText({ grants: [grant] })}`),
  ].join('\n')
}

async function runGrant(name: string, options: ClientOptions & RightsOptions): Promise<void> {
  const { role, grants } = someRights(name, options)
  const request = { name, grant: [...grants], ...(role && { role }) }
  const change = await withClient(options, async (client) => {
    const made = await setUser(client, request)
    printChange(made, options)
    process.stderr.write(await topicNotes(client, grants))
    return made
  })
  if (change.user !== undefined && grants.some(({ right }) => right === 'consume')) {
    hintAtGroup(name, change.user, options)
  }
}

async function runRevoke(name: string, options: ClientOptions & RightsOptions): Promise<void> {
  const rights = someRights(name, options)
  const { role, grants } = rights
  const change = await withClient(options, async (client) => {
    checkHeld(await describeUser(client, name), rights, options)
    return setUser(client, { name, revoke: [...grants], ...(role && { role: 'none' }) })
  })
  printChange(change, options)
  for (const grant of grants) {
    const other = change.user && allowedBy(change.user, grant)
    if (other === undefined) continue
    const by = rightsText(
      typeof other === 'string' ? { role: other, grants: [] } : { grants: [other] },
    )
    process.stderr.write(`warning: ${name} still has ${permissionText(grant)}, through ${by}\n`)
  }
}

/** Refuses to revoke what the user does not have. After a typing mistake, the right would seem to be gone. */
function checkHeld(user: UserDescription, { role, grants }: Rights, options: ClientOptions): void {
  const missing = rightsText({
    role: role === user.role ? undefined : role,
    grants: grants.filter(
      ({ right, on }) => !user.grants.some((held) => held.right === right && held.on === on),
    ),
  })
  if (missing === '') return
  const detail = `${user.name} does not have ${missing}, so nothing was revoked`
  throw new GuidedError(new QuorateError('QUORATE_INVALID_ARGUMENT', detail), {
    next: `revoke a grant exactly as it was given: ${userCommand('describe', user.name, '', options)}`,
  })
}

function someRights(name: string, options: ClientOptions & RightsOptions): Rights {
  checkUser(name)
  const rights = rightsOf(options)
  if (rights.role !== undefined || rights.grants.length > 0) return rights
  throw new UsageError('give --role or a grant, such as --produce TOPIC')
}

function printChange(change: AccessChange, options: ClientOptions): void {
  printResult(options.output, change, change.user && userText(change.user))
  warnOfUnconfirmed(change)
}

function hintAtGroup(name: string, { role, grants }: Rights, options: ClientOptions): void {
  const has = (wanted: string) => grants.some(({ right }) => right === wanted)
  if (role === 'admin' || !has('consume') || has('group')) return
  const grant = userCommand('grant', name, '--group GROUP', options)
  process.stderr.write(
    `note: ${name} can read these topics, but cannot join a consumer group; to allow that: ${grant}\n`,
  )
}

async function runRemove(
  name: string,
  options: ClientOptions & { readonly yes?: boolean },
): Promise<void> {
  checkUser(name)
  const question = `remove the user ${name}? Its clients will no longer be able to log in.`
  if (options.yes !== true) await confirmByName(question, name, 'nothing was removed')
  const { change, schedules } = await withClient(options, async ({ admin }) => ({
    // The list comes first, because users may remove themselves. Its failure must not prevent the removal.
    schedules: await listSchedules(admin, { setBy: name }, { timeout: '3s' }).catch(
      (error: Error) => error,
    ),
    change: await callOperation(admin, { verb: 'user-remove', body: { name } }),
  }))
  const result = schedules instanceof Error ? change : { ...change, schedules }
  printResult(options.output, result, `removed user ${name}`)
  process.stderr.write(remainingText(name, schedules, options))
  warnOfUnconfirmed(change)
}
