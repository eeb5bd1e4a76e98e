import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { completionScript } from '../../src/completion.ts'
import { createProgram } from '../../src/program.ts'

const program = await createProgram({})

/** What bash offers behind these words, of which the last one is being typed. */
function offered(...words: string[]): string[] {
  const script = `${completionScript('bash', program)}
    COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _quorate; printf '%s\\n' "\${COMPREPLY[@]}"`
  const { stdout, stderr } = spawnSync('bash', ['-c', script, 'bash', ...words])
  expect(stderr.toString()).toBe('')
  return stdout.toString().trim().split('\n')
}

test('a shell completes commands and options', () => {
  expect(offered('quorate', 'top')).toEqual(['topic'])
  expect(offered('quorate', 'topic', '')).toEqual(expect.arrayContaining(['create', 'ls', 'rm']))
  expect(offered('quorate', 'topic', 'create', 'orders', '--rep')).toEqual(['--replicas'])
  expect(offered('quorate', 'dev', '')).toEqual(expect.arrayContaining(['isolate', '--nodes']))
  expect(offered('quorate', 'dev', 'kill', 'n1', '--d')).toEqual(['--data'])
  expect(offered('quorate', 'consume', 'orders', '--from', '-1h', '--fol')).toEqual(['--follow'])
})

test('a shell that is not known is named with those that are', () => {
  expect(() => completionScript('fish', program)).toThrow('bash or zsh, not fish')
  expect(completionScript('zsh', program)).toContain('bashcompinit')
})
