// Asks the node what the user may do, so that a page can disable the actions that the node would refuse.
import { useStore } from '../store.ts'
import { call } from './client.ts'
import { useLoad } from './load.ts'
import { session } from './session.ts'

type Right = 'produce' | 'manage'

/** The unanswered requests. The rows of a table that belong to one topic ask together, and share a request. */
const pending = new Map<string, Promise<boolean>>()

function hasRight(user: string, right: Right, topic: string): Promise<boolean> {
  const key = `${user} ${right} ${topic}`
  const answer =
    pending.get(key) ??
    call('explainRight', { user, right, on: topic })
      .then(({ allowed }) => allowed)
      .finally(() => pending.delete(key))
  pending.set(key, answer)
  return answer
}

/** Returns true if the user has none of these rights on the topic. It is false until the node has answered. */
function useLack(rights: readonly Right[], topic: string): boolean {
  const { locked, user, role, isReadOnly } = useStore(session) ?? {}
  const load = async (): Promise<boolean> => {
    if (!locked || user === undefined || role === 'admin') return false
    if (role === 'operator' && rights.includes('manage')) return false
    if (isReadOnly) return true
    for (const right of rights) if (await hasRight(user, right, topic)) return false
    return true
  }
  return useLoad(`${locked} ${user} ${rights} ${topic}`, load, 10_000).data === true
}

/** Returns the reason why the user may not send records to a topic, or undefined if the user may. */
export function useProduceRefusal(topic: string): string | undefined {
  return useLack(['produce'], topic)
    ? `You do not have the right to produce to ${topic}.`
    : undefined
}

/**
 * Returns the reason why the user may not cancel, fire, pause or resume a topic's delayed records and schedules, or
 * undefined if the user may.
 */
export function useTimerRefusal(topic: string): string | undefined {
  return useLack(['produce', 'manage'], topic)
    ? `You have the right neither to produce to ${topic} nor to manage it.`
    : undefined
}
