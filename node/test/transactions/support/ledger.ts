// The scene of the consumers' tests, with two more topics for what transactions send.
import { type Topic, type TransactionalSend, topic } from '@quorate/client'
import { expect } from 'vitest'
import { type Scene, sceneOf } from '../../consuming/support/scene.ts'

export const debits = topic<unknown>('debits')
export const credits = topic<unknown>('credits')

/** `debits` is the home. */
export const both = (value: unknown) => (send: TransactionalSend) => {
  send(debits, value)
  send(credits, value)
}

export async function ledgerOf(nodes: 1 | 3 = 1, replicas: number = nodes) {
  const scene = await sceneOf(nodes)
  const { cluster, client } = scene
  for (const each of [debits, credits])
    await client.admin.createTopic(each, { partitions: 1, replicas })
  const read = <Value>(from: Topic<never, Value>) => valuesOf(scene, from)
  const readBoth = async () => [await read(debits), await read(credits)]
  return { scene, cluster, client, producer: client.producer(), read, readBoth }
}

export async function valuesOf<Value>(
  { client }: Pick<Scene, 'client'>,
  from: Topic<never, Value>,
) {
  const values: Value[] = []
  for await (const { value } of client.stream(from, { from: 'earliest', until: 'end' }))
    values.push(value)
  return values
}

/** `credits` with a schema that takes only numbers, after `before` if there is one. */
export function checkedCredits(before?: () => Promise<unknown>): Topic<unknown> {
  const check = (value: unknown) =>
    typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }
  const validate = (value: unknown) => before?.().then(() => check(value)) ?? check(value)
  return topic('credits', { schema: { '~standard': { version: 1, vendor: 'test', validate } } })
}

export const refusal = (code: string, text: string, outcome = 'not-applied') => ({
  code: `QUORATE_${code}`,
  message: expect.stringContaining(text),
  outcome,
})
