// `schedule run` must not be repeated blindly, because each run writes a tick.
import { QuorateError } from '@quorate/protocol'
import { operationSender } from '@quorate/protocol/private'
import { expect, test, vi } from 'vitest'
import { CliCommand } from '../src/common/command.ts'
import { define } from '../src/records/schedule.ts'

const mocks = vi.hoisted(() => ({ withClient: vi.fn(), targetFlags: () => '' }))
vi.mock('../src/common/connection.ts', () => mocks)

function runFailingWith(error: QuorateError): Promise<unknown> {
  const admin = {
    [operationSender]: async ({ verb }: { verb: string }) => {
      if (verb === 'fire') throw error
      return { schedules: [{ id: '1', topic: 'reports', timer: 'daily' }] }
    },
  }
  mocks.withClient.mockImplementation((_options, use) => use({ admin }))
  const command = new CliCommand('schedule', {})
  define(command)
  return command.parseAsync(['run', 'reports', 'daily'], { from: 'user' })
}

test('schedule run says that the tick may have been written only if the outcome is unknown', async () => {
  await expect(runFailingWith(new QuorateError('QUORATE_TIMEOUT'))).rejects.toMatchObject({
    next: expect.stringMatching(/may have been written.*: quorate schedule ls reports$/),
  })
  const refusal = new QuorateError('QUORATE_DISK_FULL')
  await expect(runFailingWith(refusal)).rejects.toBe(refusal)
})
