// Stores the subscriptions of this node's clients and finds those that match a subject. The router
// then delivers to every plain subscription and to one random member of each queue group. As in
// nats-server, a queue group is identified by its name alone, so members with different patterns
// that match the same subject form one group.
import { shortList } from '@quorate/protocol/private'
import { SubjectTrie } from './subject-trie.ts'
import type { Publisher, Subscription } from './subscription.ts'

export interface LocalMatch {
  readonly plain: readonly Subscription[]
  /** The matching members of each queue group, by group name. No list is empty. */
  readonly queues: ReadonlyMap<string, readonly Subscription[]>
}

const noQueues: ReadonlyMap<string, readonly Subscription[]> = new Map()

export class LocalSubscriptions {
  readonly #trie = new SubjectTrie<Subscription>()

  get size(): number {
    return this.#trie.size
  }

  add(subscription: Subscription): void {
    this.#trie.add(subscription.pattern, subscription)
  }

  /** Returns false if the subscription was not registered. */
  remove(subscription: Subscription): boolean {
    return this.#trie.remove(subscription.pattern, subscription)
  }

  /** Returns the matching subscriptions in new lists, so that subscriptions can change while the caller delivers. */
  match(subject: string, publisher?: Publisher): LocalMatch {
    const silent = publisher?.echo === false ? publisher.owner : undefined
    const plain = shortList<Subscription>()
    let queues: Map<string, Subscription[]> | undefined
    this.#trie.match(subject, (subscription) => {
      if (subscription.owner === silent || subscription.hears?.(subject) === false) return
      if (subscription.queue === undefined) {
        plain.push(subscription)
        return
      }
      queues ??= new Map()
      const members = queues.get(subscription.queue)
      if (members === undefined) queues.set(subscription.queue, [subscription])
      else members.push(subscription)
    })
    return { plain, queues: queues ?? noQueues }
  }

  /** Returns one of the owner's plain subscriptions that matches the subject. */
  find(subject: string, owner: number): Subscription | undefined {
    let found: Subscription | undefined
    this.#trie.match(subject, (subscription) => {
      if (subscription.owner !== owner || subscription.queue !== undefined) return
      if (subscription.hears?.(subject) !== false) found ??= subscription
    })
    return found
  }
}
