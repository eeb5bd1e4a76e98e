// Asks the node what the user may do, so that a page can disable the actions that the node would refuse.
import { useStore } from '../store.ts'
import { call } from './client.ts'
import { useLoad } from './load.ts'
import { session } from './session.ts'

/** Returns true if the user lacks the right on the topic. It is false until the node has answered. */
function useLack(right: 'produce' | 'manage', topic: string): boolean {
  const { locked, user } = useStore(session) ?? {}
  const { data } = useLoad(
    `${locked} ${user} ${right} ${topic}`,
    async (signal) =>
      locked && user !== undefined
        ? call('explainRight', { user, right, on: topic }, signal)
        : { allowed: true },
    10_000,
  )
  return data?.allowed === false
}

/** Returns the reason why the user may not send records to a topic, or undefined if the user may. */
export function useProduceRefusal(topic: string): string | undefined {
  return useLack('produce', topic) ? `You do not have the right to produce to ${topic}.` : undefined
}

/** Returns the reason why the user may not cancel a topic's delayed records, or undefined if the user may. */
export function useCancelRefusal(topic: string): string | undefined {
  const lacks = [useLack('produce', topic), useLack('manage', topic)]
  return lacks.every(Boolean)
    ? `You have the right neither to produce to ${topic} nor to manage it.`
    : undefined
}
