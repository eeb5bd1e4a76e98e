// Finds the users that a quota has slowed or refused lately. A quota holds on each node, so every node reports its own. A
// node does not record which topics were affected, so a diagnosis names the users whose rights cover its topic.

import { s, type ValueOf } from '@quorate/protocol/private'
import { allowedBy, type Permission } from '../../access/rights.ts'
import type { User } from '../../access/table.ts'
import type { AnyRequest } from '../../api/request.ts'
import type { Needs } from '../common/context.ts'
import { seesAll } from '../common/visibility.ts'

export const limitedUsersSchema = s.inline({
  produce: s.list(s.text),
  consume: s.list(s.text),
  disk: s.list(s.text),
})
type LimitedNames = ValueOf<typeof limitedUsersSchema>
export type LimitedUsers = Readonly<Record<keyof LimitedNames, readonly User[]>>

/** For each limit, the grants of at most this many users are compared with each topic. */
const usersMax = 20

/** Returns the users that this node has limited lately, or undefined if there are none. */
export function limitedHere(context: Needs<'quotas' | 'diskCaps'>): LimitedNames | undefined {
  const usage = context.quotas.usage()
  const slowed = (direction: 'produce' | 'consume'): string[] =>
    usage.flatMap((each) => (each[direction].isThrottled ? each.user : [])).slice(0, usersMax)
  const disk = context.diskCaps.refusedUsers().slice(0, usersMax)
  const names = { produce: slowed('produce'), consume: slowed('consume'), disk }
  return Object.values(names).some(({ length }) => length > 0) ? names : undefined
}

/** Combines the reports of the nodes. A caller without the role monitor learns only of itself. */
export function limitedUsersOf(
  context: Needs<'guard'>,
  request: AnyRequest,
  reports: readonly (LimitedNames | undefined)[],
): LimitedUsers {
  const isShown = (name: string): boolean =>
    name === request.caller.login?.user || seesAll(context, request)
  const usersOf = (limit: keyof LimitedNames): User[] =>
    [...new Set(reports.flatMap((names) => names?.[limit] ?? []))]
      .filter(isShown)
      .slice(0, usersMax)
      .flatMap((name) => context.guard.current.table?.users.get(name) ?? [])
  return { produce: usersOf('produce'), consume: usersOf('consume'), disk: usersOf('disk') }
}

/** Returns the names of the users that have all these permissions. */
export function namesAllowed(users: readonly User[], ...permissions: Permission[]): string[] {
  return users
    .filter((user) => permissions.every((each) => allowedBy(user, each)))
    .map(({ name }) => name)
}
