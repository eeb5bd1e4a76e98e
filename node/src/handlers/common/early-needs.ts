// Says which rights a request needs whatever its body is. A door checks them before it reads or parses the body, so
// that a user without them costs the node almost nothing. The dispatcher still checks all rights afterwards.

import type { Verb } from '@quorate/protocol'
import {
  type Invocation,
  type Need,
  onGroup,
  onTopic,
  operationOf,
} from '@quorate/protocol/private'

type Names = Omit<Invocation<unknown>, 'body'>

const managesTopic = ({ topic }: Names): Need[] => [onTopic('manage', topic)]
const managesGroup = ({ group }: Names): Need[] => [onGroup('manage', group)]

/** For operations whose row looks at the body, the needs that every body has. */
const commonNeeds: { readonly [Each in Verb]?: (names: Names) => Need[] } = {
  create: managesTopic,
  alter: managesTopic,
  join: ({ group }) => [onGroup('consume', group)],
  'group-forward': managesGroup,
  'group-park': managesGroup,
  'park-replay': managesGroup,
  'park-drop': managesGroup,
}

/** The operations whose row has been seen to look at the body. */
const judgedByBody = new Set<Verb>()

export function earlyNeeds(verb: Verb, { topic, group }: Names): readonly Need[] {
  if (!judgedByBody.has(verb)) {
    try {
      return operationOf(verb).needs({
        topic,
        group,
        get body(): never {
          throw new Error('the body has not been read')
        },
      })
    } catch {
      judgedByBody.add(verb)
    }
  }
  return commonNeeds[verb]?.({ topic, group }) ?? []
}
