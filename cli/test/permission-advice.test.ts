import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DiskError, quorateErrorOf } from '@quorate/node/storage/disk/disk'
import { QuorateError } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { describeFailure } from '../src/failure.ts'

const path = join(tmpdir(), 'no-such-directory', 'pid')
const systemError = (code: string): Error => Object.assign(new Error(code), { code, path })

function nextStep(error: unknown): string | undefined {
  const { text } = describeFailure(error, { command: 'quorate server start', verbose: false })
  return /^next: (.*)$/m.exec(text)?.[1]
}

test.each([
  ['the system', systemError('EACCES')],
  ['storage', quorateErrorOf(new DiskError('EACCES', path, 'denied', systemError('EPERM')))],
  [
    'an option',
    new QuorateError('QUORATE_INVALID_ARGUMENT', '--plan', { cause: systemError('EACCES') }),
  ],
])('a denied access reported by %s names the user and the directory in the way', (_, error) => {
  expect(nextStep(error)).toMatch(/^user \S+ .*\(mode \d{3}\)/)
  expect(nextStep(error)).toContain(tmpdir())
  expect(nextStep(error)).not.toContain('no-such-directory')
})

test('a read-only file system is told apart from a failing disk', () => {
  const failure = (code: string) =>
    quorateErrorOf(new DiskError('EIO', path, code, systemError(code)))
  expect(nextStep(failure('EROFS'))).toContain('read-only file system')
  expect(nextStep(failure('EIO'))).toContain('check the disk')
})

test('a disk error that no step has translated is not reported as a defect', () => {
  const error = new DiskError('EACCES', path, 'denied', systemError('EACCES'))
  const { text } = describeFailure(error, { command: 'quorate server start', verbose: false })
  expect(text).toMatch(/^QUORATE_STORAGE_FAILED: /)
})
