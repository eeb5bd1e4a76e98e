// Lets a client receive its last answers when its login has ended. If the connection closed at once, a producer whose token
// has expired could not learn whether its records were stored, nor an administrator whether it has removed its own user.

import { parseApiSubject } from '@quorate/protocol'
import { isOwnInbox } from '../../access/rights.ts'
import type { User } from '../../access/table.ts'
import type { ClientConversation } from './client-conversation.ts'
import type { DoorContext } from './door-context.ts'

/** The requests by which an administrator can end its own login. */
const accessChanges: readonly unknown[] = ['user-set', 'user-remove', 'default-quota', 'secret']
/** A change of the access table is answered within 5 s after it has been applied. */
export const accessChangeMs = 6000
const stepMs = 10

/** Returns true if the client waits for exactly one answer, and its last request may have ended its login. */
export function awaitsLastAnswer(
  user: User,
  conversation: ClientConversation,
  lastSubject: string,
): boolean {
  return (
    user.role === 'admin' &&
    conversation.requestsInWork === 1 &&
    accessChanges.includes(parseApiSubject(lastSubject)?.verb)
  )
}

/**
 * Ends the client's other subscriptions, flushes the messages that wait for its rate, and calls `done` when the answers have
 * been sent, or after `withinMs`. It does not wait for reads of records. The caller must not pass any further input to
 * the conversation.
 */
export function afterLastAnswer(
  context: DoorContext,
  conversation: ClientConversation,
  withinMs: number,
  done: () => void,
): void {
  for (const { pattern, id } of conversation.subscriptions) {
    if (!isOwnInbox(pattern)) conversation.unsubscribe(id, undefined)
  }
  const untilMs = context.monotonicMs() + withinMs
  const poll = (): void => {
    conversation.sends.flush()
    const isAnswered =
      conversation.sends.size === 0 && conversation.requestsInWork === conversation.readsInWork
    if (isAnswered || context.monotonicMs() >= untilMs) done()
    else context.after(stepMs, poll)
  }
  poll()
}
