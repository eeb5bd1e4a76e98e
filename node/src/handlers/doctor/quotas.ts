// The rules of `quorate doctor` for the quotas of users. They are pure functions, and limited-users.ts collects their facts.

import type { Finding } from '@quorate/protocol'
import type { User } from '../../access/table.ts'
import { some } from '../common/page.ts'
import { command, inline } from './commands.ts'
import type { Facts, GroupFacts } from './facts.ts'
import { namesAllowed } from './limited-users.ts'
import { finding } from './verdicts.ts'

export function diskCapReached(facts: Facts): Finding | undefined {
  const names = sendersAmong(facts.limitedUsers.disk, facts)
  if (names.length === 0) return undefined
  const raise = command('user quota', names[0], { '--max-disk': 'SIZE' })
  return finding('sends-refused', {
    cause:
      names.length === 1
        ? `the sends of user ${names[0]} are refused, because its topics have reached its disk cap`
        : `the sends of the users ${some(names)} are refused, because their topics have reached their disk caps`,
    advice: `shorten the retention of those topics, or have an administrator raise the cap with ${inline(raise)}`,
    ...lookAtUsers(facts),
  })
}

/** Returns a remark, which is never the verdict, because slowing a producer is what its rate is for. */
export function produceRateReached(facts: Facts): Finding | undefined {
  const names = sendersAmong(facts.limitedUsers.produce, facts)
  if (names.length === 0) return undefined
  const raise = command('user quota', names[0], { '--produce-rate': 'RATE' })
  return finding('sends-refused', {
    cause: `a produce rate is slowing ${usersText(names)}, who may send to this topic`,
    advice: `if that is not intended, have an administrator raise the rate with ${inline(raise)}`,
    ...lookAtUsers(facts),
  })
}

/** Explains a backlog by a consume rate. The caller must have found that the group is behind, and has no other cause. */
export function consumeRateReached(facts: GroupFacts): Finding | undefined {
  const { limitedUsers, topic, group } = facts
  const names = namesAllowed(
    limitedUsers.consume,
    { right: 'consume', on: topic.name },
    { right: 'group', on: group.name },
  )
  if (names.length === 0) return undefined
  const raise = command('user quota', names[0], { '--consume-rate': 'RATE' })
  return finding('producer-burst', {
    cause: `records are waiting, and a consume rate is slowing ${usersText(names)}, who may consume as this group`,
    advice: `have an administrator raise the rate with ${inline(raise)}; more members of that user will not help`,
    ...lookAtUsers(facts),
  })
}

function sendersAmong(users: readonly User[], { topic }: Facts): string[] {
  // No user sends to an internal topic.
  return topic.name.startsWith('$') ? [] : namesAllowed(users, { right: 'produce', on: topic.name })
}

function usersText(names: readonly string[]): string {
  return `${names.length === 1 ? 'user' : 'the users'} ${some(names)}`
}

function lookAtUsers({ isLimited }: Facts) {
  return isLimited ? {} : { look: command('user top') }
}
