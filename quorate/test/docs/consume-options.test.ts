// The tables of options of `client.consume` and `runOnce` against the interfaces that declare them.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect, test } from 'vitest'

const read = (path: string) => readFileSync(resolve(import.meta.dirname, '../../..', path), 'utf8')

test('the reference has every option of client.consume, and no other', () => {
  const page = read('docs/reference/client.md')
  const [table] = /^(?:\|.*\n)+/m.exec(page.slice(page.indexOf('## client.consume(')))!
  const declared = read('client/src/consumer/group-options.ts')
    .match(/^export interface (?:Group|Consume\w*)Options\b[\s\S]*?^\}/gm)!
    .flatMap((body) => body.match(/(?<=^ {2}readonly )\w+/gm)!)
  expect(new Set(table.match(/(?<=^\| `)\w+/gm))).toEqual(new Set(declared))
})

test('the reference has every option of runOnce, and no other', () => {
  const [body] = /^export interface OnceOptions\b[\s\S]*?^\}/m.exec(
    read('client/src/stores/once/run-once.ts'),
  )!
  const [section] = /^## runOnce[\s\S]*?^## /m.exec(read('docs/reference/stores.md'))!
  const described = section.match(/(?<=^\| `)\w+/gm)
  expect(new Set(described)).toEqual(new Set(body.match(/(?<=^ {2}readonly )\w+/gm)))
})
