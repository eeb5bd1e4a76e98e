// `user-top` shows which users send and read most. Each node counts the clients that are connected to it, and the
// node that is asked adds their figures.

import { s, type UserUsage, userUsage } from '@quorate/protocol/private'
import { topBy } from '../../access/top-users.ts'
import type { PeerMethod } from '../../api/peers.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { askNodes, liveTimeoutMs } from './ask-nodes.ts'

type Context = Needs<'cluster' | 'diskCaps' | 'peers' | 'quotas'>

/** The reply has this many users for each measure. */
const shownUsers = 25
/** A node reports more, because a user that is busy at all nodes need not be among the busiest at any. */
const reportedUsers = 100

const measures: readonly ((usage: UserUsage) => number)[] = [
  (usage) => usage.produceBytesPerSecond,
  (usage) => usage.consumeBytesPerSecond,
  (usage) => usage.connections,
  ({ diskBytes = 0, maxDiskBytes = Number.POSITIVE_INFINITY }) => diskBytes / maxDiskBytes,
]

const usageMethod: PeerMethod<object, readonly UserUsage[], Context> = {
  name: 'user-usage',
  request: s.inline({}),
  reply: s.list(userUsage),
  timeoutMs: liveTimeoutMs,
  serve: (context, _body, done) =>
    done({ value: topBy(localUsage(context), reportedUsers, ...measures) }),
}

function localUsage({ quotas }: Context): UserUsage[] {
  return quotas.usage().map(({ user, produce, consume, connections }) => ({
    user,
    produceBytesPerSecond: produce.bytesPerSecond,
    consumeBytesPerSecond: consume.bytesPerSecond,
    produceThrottled: produce.isThrottled,
    consumeThrottled: consume.isThrottled,
    connections,
  }))
}

/** Every node knows the use of the disk caps in the whole cluster. */
function diskUsage({ diskCaps }: Context): UserUsage[] {
  return diskCaps.uses().map(({ user, usedBytes, capBytes }) => ({
    user,
    produceBytesPerSecond: 0,
    consumeBytesPerSecond: 0,
    produceThrottled: false,
    consumeThrottled: false,
    connections: 0,
    diskBytes: usedBytes,
    maxDiskBytes: capBytes,
  }))
}

function sumOf(one: UserUsage, other: UserUsage): UserUsage {
  return {
    ...one,
    produceBytesPerSecond: one.produceBytesPerSecond + other.produceBytesPerSecond,
    consumeBytesPerSecond: one.consumeBytesPerSecond + other.consumeBytesPerSecond,
    produceThrottled: one.produceThrottled || other.produceThrottled,
    consumeThrottled: one.consumeThrottled || other.consumeThrottled,
    connections: one.connections + other.connections,
  }
}

function* handleUserTop(context: Context): ReplyTask<'user-top'> {
  const { answers } = yield* askNodes(context, usageMethod, {})
  const byUser = new Map<string, UserUsage>()
  for (const usage of [...diskUsage(context), ...[...answers.values()].flat()]) {
    const earlier = byUser.get(usage.user)
    byUser.set(usage.user, earlier === undefined ? usage : sumOf(earlier, usage))
  }
  const rateOf = (usage: UserUsage): number =>
    usage.produceBytesPerSecond + usage.consumeBytesPerSecond
  const active = [...byUser.values()]
    .filter((usage) => measures.some((measure) => measure(usage) > 0))
    .sort((one, other) => rateOf(other) - rateOf(one) || (one.user < other.user ? -1 : 1))
  return {
    users: topBy(active, shownUsers, ...measures),
    missing: context.cluster.nodeIds().filter((node) => !answers.has(node)),
  }
}

export const userTopModule = handlerModule({ 'user-top': handleUserTop }, [usageMethod])
