// The id of a message, `orders/3/17`, taken apart. Pure; `messageIdOf` of the protocol makes it.
import { invalid, shown } from './arguments.ts'

export interface MessagePlace {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

export function placeOfMessage(name: string, id: unknown): MessagePlace {
  const found = typeof id === 'string' ? /^([^/]+)\/(\d{1,9})\/(\d{1,15})$/.exec(id) : null
  if (found === null) throw invalid(`${name} is ${shown(id)}, not an id like 'orders/3/17'`)
  return { topic: found[1]!, partition: Number(found[2]), offset: Number(found[3]) }
}
