// Asks the node what the user may do, so that a page can disable the actions that the node would refuse.
import { useStore } from '../store.ts'
import { call } from './client.ts'
import { useLoad } from './load.ts'
import { session } from './session.ts'

/**
 * Returns the reason why the user may not send records to a topic or cancel them. It is undefined if the user may,
 * and until the node has answered.
 */
export function useProduceRefusal(topic: string): string | undefined {
  const { locked, user } = useStore(session) ?? {}
  const { data } = useLoad(
    `${locked} ${user} ${topic}`,
    async (signal) =>
      locked && user !== undefined
        ? call('explainRight', { user, right: 'produce', on: topic }, signal)
        : { allowed: true },
    10_000,
  )
  return data?.allowed === false ? `You do not have the right to produce to ${topic}.` : undefined
}
