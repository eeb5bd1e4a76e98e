import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { temporaryFolder } from '@quorate/cluster-tests'
import { expect, test } from 'vitest'
import { nodesOf, runtimeOf } from '../src/checkout.ts'

test("another checkout's nodes run on the Node.js that it pins, if it has one", () => {
  const root = temporaryFolder('checkout')
  const script = join(root, 'node/bin/quorate.js')
  expect(runtimeOf(script)).toBe(process.execPath)

  mkdirSync(join(root, 'node_modules/.bin'), { recursive: true })
  writeFileSync(join(root, 'node_modules/.bin/node'), '#!/bin/sh\necho pinned "$@"\n', {
    mode: 0o755,
  })
  const [shell = '', ...words] = [...nodesOf(script).launcher(), process.execPath, script, 'server']
  expect(execFileSync(shell, words, { encoding: 'utf8' })).toBe(`pinned ${script} server\n`)
})
