// `quorate acl explain` says whether a user has a right. It prints the grant that allows the request, or the
// command that would. The node answers with the same decision that it applies to requests.

import type { Client } from '@quorate/client'
import { managingRights } from '@quorate/node/access/acl-grants'
import { allowedBy } from '@quorate/node/access/rights'
import { isLetterTopic } from '@quorate/protocol'
import {
  callOperation,
  type ExplainRequest,
  type Explanation,
  type Grant,
  grantRights,
  roles,
  shellWord,
} from '@quorate/protocol/private'
import { oneOf } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { UsageError } from '../common/errors.ts'
import { printResult } from '../common/output.ts'
import { printable } from '../common/text.ts'
import { type ClientOptions, withClient } from './connection.ts'
import { deadLetterNote, rightsText, userCommand } from './grants.ts'
import { checkUser, describeUser } from './requests.ts'

type Question = Omit<ExplainRequest, 'user'>

const namedRights = [...grantRights, 'describe', 'describe-group'] as const
type NamedRight = (typeof namedRights)[number]

/** For each word that may precede a name, the rights that go with it and what they mean there. */
const kinds: Readonly<Record<string, Partial<Record<NamedRight, NamedRight>>>> = {
  topic: { produce: 'produce', consume: 'consume', manage: 'manage', describe: 'describe' },
  group: { consume: 'group', manage: 'manage-group', describe: 'describe-group' },
  subject: { publish: 'publish', subscribe: 'subscribe' },
}

export function define(acl: CliCommand): void {
  acl.example('quorate acl explain billing consume group billing')
  acl
    .command('explain')
    .argument('<user>', 'the name of the user')
    .argument(
      '<right>',
      'produce, consume, manage, describe, transactional-id, publish, subscribe, backup or acl, or a role such as monitor',
    )
    .argument(
      '[resource...]',
      'the topic, transactional id, subject or ACL, or the word group and the name of a group',
    )
    .clientOptions()
    .description(
      'show the grant that gives a user a right, or the command that would; exits with 1 if the right is missing',
    )
    .example('quorate acl explain billing produce invoices')
    .action(runExplain)
}

async function runExplain(
  user: string,
  right: string,
  resource: readonly string[],
  options: ClientOptions,
): Promise<void> {
  checkUser(user)
  const body = { user, ...questionOf(right, resource) }
  const { found, parts } = await withClient(options, async (client) => {
    const answer = await callOperation(client.admin, { verb: 'explain', body })
    return { found: answer, parts: answer.allowed ? [] : await partsOfManage(client, body) }
  })
  const command = found.allowed ? undefined : remedy(user, found, options)
  const text = found.allowed
    ? `allowed by ${rightsText(found) || 'the login'}`
    : `refused${command === undefined ? '' : `; to allow it: ${command}`}`
  printResult(options.output, { ...found, command }, text)
  const note = deadLetterNote(body.on ?? '', user)
  process.stderr.write(note === undefined ? topicNote(right, resource) : `note: ${note}\n`)
  if (found.allowed) return
  if (parts.length > 0) {
    const flags = rightsText({ grants: parts })
    process.stderr.write(
      `note: Kafka clients of ${user} have a part of this right, through ${flags}\n`,
    )
  }
  if (!found.enforced) {
    process.stderr.write(
      'note: the cluster is not locked, so the request is only audited for now\n',
    )
  }
  process.exitCode = 1
}

/** If the question is about `manage`, it returns the grants that give a part of that right. */
async function partsOfManage(
  client: Client,
  { user, right, on }: ExplainRequest,
): Promise<Grant[]> {
  if (right !== 'manage' || on === undefined) return []
  const { grants } = await describeUser(client, user)
  return grants.filter((grant) =>
    managingRights.some((part) => allowedBy({ grants: [grant] }, { right: part, on })),
  )
}

/** Returns a note if the question named no kind of resource, and its right exists for both topics and groups. */
export function topicNote(right: string, resource: readonly string[]): string {
  const [name, ...others] =
    resource[0] === 'on' && resource.length > 1 ? resource.slice(1) : resource
  if (name === undefined || others.length > 0 || !Object.hasOwn(kinds['group']!, right)) return ''
  if (isLetterTopic(name)) return ''
  const word = printable(shellWord(name))
  return `note: this answer is about the topic ${word}; to ask about a group, write: ${right} group ${word}\n`
}

function remedy(user: string, found: Explanation, options: ClientOptions): string | undefined {
  const flags = rightsText(found)
  return flags === '' ? undefined : userCommand('grant', user, flags, options)
}

/**
 * Reads a right and its resource. It accepts the names of the flags (`manage-group billing`), the words of a
 * refusal (`manage on group billing`, with or without `on`), and a role (`monitor` or `role monitor`).
 */
export function questionOf(word: string, resource: readonly string[]): Question {
  if (word === 'role' && resource.length === 1) {
    return { right: oneOf('the role', resource[0]!, roles) }
  }
  const role = roles.find((each) => each === word)
  if (role !== undefined) {
    if (resource.length === 0) return { right: role }
    throw new UsageError(
      `the role ${role} applies to the whole cluster, so leave out ${resource.join(' ')}`,
    )
  }
  const right = oneOf('the right', word, [...namedRights, ...roles]) as NamedRight
  const words = resource.length > 1 && resource[0] === 'on' ? resource.slice(1) : resource
  const [first, second] = words
  if (right === 'backup') {
    if (first === undefined) return { right }
    throw new UsageError(`a backup is of the whole cluster, so leave out ${resource.join(' ')}`)
  }
  if (first === undefined)
    throw new UsageError(`${right} needs the name of a topic, group or subject`)
  if (second === undefined) return { right, on: first }
  const meant = words.length === 2 && Object.hasOwn(kinds, first) ? kinds[first]![right] : undefined
  if (meant !== undefined) return { right: meant, on: second }
  throw new UsageError(
    `"${right} ${resource.join(' ')}" is not a right on one resource; write it like "produce orders" or "consume group billing"`,
  )
}
