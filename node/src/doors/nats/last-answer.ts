// Lets an administrator receive the answer to a request that has ended its own login, such as the removal of
// its user. If the connection closed at once, the administrator could not learn whether the change was made.

import { parseApiSubject } from '@quorate/protocol'
import { isOwnInbox } from '../../access/rights.ts'
import type { User } from '../../access/table.ts'
import type { ClientConversation } from './client-conversation.ts'
import type { DoorContext } from './door-context.ts'

/** The requests by which an administrator can end its own login. */
const accessChanges: readonly unknown[] = ['user-set', 'user-remove', 'default-quota', 'secret']
/** A change of the access table is answered within 5 s after it has been applied. */
const answerWithinMs = 6000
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
 * Ends the client's other subscriptions, and calls `done` when the answer has been sent or is overdue. The caller must
 * not pass any further input to the conversation.
 */
export function afterLastAnswer(
  context: DoorContext,
  conversation: ClientConversation,
  done: () => void,
): void {
  for (const { pattern, id } of conversation.subscriptions) {
    if (!isOwnInbox(pattern)) conversation.unsubscribe(id, undefined)
  }
  const untilMs = context.monotonicMs() + answerWithinMs
  const poll = (): void => {
    if (conversation.requestsInWork === 0 || context.monotonicMs() >= untilMs) done()
    else context.after(stepMs, poll)
  }
  poll()
}
