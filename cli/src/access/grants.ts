// The flags that name a role and grants, and the same flags as text. A grant is always shown as the flag that
// gives it, so that people can paste it into `quorate user grant` or `revoke`.

import type { Client } from '@quorate/client'
import { grantFlag, grantProblem } from '@quorate/node/access/rights'
import {
  backupGrant,
  deadLetterQueueOf,
  type Grant,
  type GrantRight,
  grantRights,
  type RoleName,
  roles,
  shellWord,
} from '@quorate/protocol/private'
import { optionalOneOf } from '../common/arguments.ts'
import { type CliCommand, collect } from '../common/command.ts'
import { type ClientOptions, targetFlags } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { printable } from '../common/text.ts'

/** The rights that are granted on a named topic, group or subject. */
type NamedRight = Exclude<GrantRight, 'backup'>
/** Maps each hyphenated flag to its property in the parsed options. */
const attributes = { 'manage-group': 'manageGroup', 'transactional-id': 'transactionalId' } as const
type Dashed = keyof typeof attributes
type Attribute = Exclude<NamedRight, Dashed> | (typeof attributes)[Dashed]
export type RightsOptions = { readonly [Name in Attribute]?: readonly string[] } & {
  readonly role?: string
  readonly backup?: boolean
}

export interface Rights {
  readonly role?: RoleName | undefined
  readonly grants: readonly Grant[]
}

const flags: Readonly<Record<NamedRight, readonly [value: string, description: string]>> = {
  produce: [
    'topic',
    "send to a topic; also takes a pattern such as 'logs.>' or a prefix such as 'app-*'",
  ],
  consume: ['topic', 'read the records of a topic; a consumer also needs --group'],
  manage: ['topic', 'create, alter and remove a topic'],
  group: ['group', "consume as a member of a group; also takes a prefix such as 'app-*'"],
  'manage-group': ['group', 'reset, pause and remove a group, and replay its dead letters'],
  'transactional-id': ['id', "use a Kafka transactional.id; also takes a prefix such as 'app-*'"],
  publish: ['subject', 'publish on a core NATS subject, or on all that match a pattern'],
  subscribe: ['subject', 'subscribe to a core NATS subject, or within a pattern'],
  acl: ['acl', "a Kafka ACL that no other flag equals, such as 'DESCRIBE topic orders'"],
}

export function rightsOptions(command: CliCommand): CliCommand {
  command.option(
    '--role <role>',
    'metrics, monitor (describes everything), operator (manages everything, but reads no records) or admin',
  )
  for (const [right, [value, description]] of Object.entries(flags)) {
    command.option(`--${right} <${value}>`, `${description} (repeatable)`, collect)
  }
  return command.option(
    '--backup',
    'take backups, which contain every record and the password verifiers of all users',
  )
}

function isDashed(right: GrantRight): right is Dashed {
  return right in attributes
}

export function rightsOf(options: RightsOptions): Rights {
  const grants = grantRights.flatMap((right): Grant[] => {
    if (right === 'backup') return options.backup ? [backupGrant] : []
    const values = options[isDashed(right) ? attributes[right] : right]
    return [...new Set(values)].map((on): Grant => ({ right, on }))
  })
  for (const grant of grants) {
    // In `--produce --token`, the second flag would otherwise be granted as the name of a topic.
    const problem = grant.on.startsWith('--')
      ? `--${grant.right} has no value: ${grant.on} follows it`
      : grantProblem(grant)
    if (problem === undefined) continue
    // A shell takes the `>` of an unquoted `logs.>` for a redirection.
    const isCut = grant.on.endsWith('.')
    throw new UsageError(
      isCut ? `${problem}; quote a pattern, as in ${shellWord(`${grant.on}>`)}` : problem,
    )
  }
  return { role: optionalOneOf('--role', options.role, roles), grants }
}

/** Returns a line for each topic grant that probably does not match what was meant. */
export async function topicNotes({ admin }: Client, grants: readonly Grant[]): Promise<string> {
  const onTopics = grants.filter(({ right }) => right !== 'backup' && flags[right][0] === 'topic')
  const names = new Set(onTopics.map(({ on }) => on))
  const notes = names.has('*')
    ? ["'*' matches only topic names without a dot; '>' matches all topics"]
    : []
  const exact = [...names].filter((name) => !/[*>]/.test(name))
  if (exact.length > 0) {
    // The grants have been made, so the command must not fail because of a note.
    const topics = await admin.listTopics({ timeout: '2s' }).catch(() => undefined)
    const missing = exact.filter((name) => topics?.every((each) => each.topic !== name))
    notes.push(
      ...missing.map(
        (name) =>
          deadLetterNote(name) ?? `there is no topic ${name}; the grant applies once it is created`,
      ),
    )
  }
  return notes.map((note) => `note: ${note}\n`).join('')
}

/** Returns a note if `name` is how Kafka clients name a dead-letter queue, because no topic grant covers that queue. */
export function deadLetterNote(name: string, user = 'USER'): string | undefined {
  const queue = deadLetterQueueOf(name)
  if (queue === undefined) return undefined
  return `a grant on ${name} does not let Kafka clients read dead letters; to see the grants that they need: quorate acl explain ${user} consume ${shellWord(queue)}`
}

/** Returns the flags that give these rights, such as `--role monitor --produce 'app-*'`. */
export function rightsText({ role, grants }: Rights): string {
  const words = grants.map((grant) => printable(grantFlag(grant)))
  return [...(role === undefined ? [] : [`--role ${role}`]), ...words].join(' ')
}

/** Returns a `quorate user` command for the same cluster, ready to paste. */
export function userCommand(
  verb: string,
  user: string,
  flagsText: string,
  options: ClientOptions,
): string {
  const rest = `${flagsText === '' ? '' : ` ${flagsText}`}${targetFlags(options)}`
  // A name that begins with a dash must follow `--`, or it would be read as a flag.
  return `quorate user ${verb}${user.startsWith('-') ? `${rest} -- ${user}` : ` ${user}${rest}`}`
}
