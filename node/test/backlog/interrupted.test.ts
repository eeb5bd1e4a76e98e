// Tests an operator's command whose partition changes its leader in the middle of a request.
import { topic } from '@quorate/client'
import { expect, onTestFinished, test, vi } from 'vitest'
import { LogScanner } from '../../src/partition/reading/log-reads.ts'
import { Selections } from '../../src/partition/selections/selections.ts'
import { type Job, jobs, numbersOf, range } from '../consuming/support/scene.ts'
import { backlogOf, recordsOf } from './support/backlog.ts'

test('a request ends with its leadership and is answered once, and the next leader finishes the command', async () => {
  const scene = await backlogOf(5, { nodes: 3 })
  const { cluster, client } = scene
  const wide = topic<Job>('wide')
  await client.admin.createTopic(wide, { partitions: 1 })
  const [{ read }, { serve }] = [LogScanner.prototype, Selections.prototype]
  const answers: unknown[] = []
  let resume: (() => void) | undefined
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(Selections.prototype, 'serve').mockImplementationOnce(function (
    this: Selections,
    order,
    done,
  ) {
    serve.call(this, order, (outcome) => {
      answers.push(outcome)
      done(outcome)
    })
  })
  const scanning = vi.spyOn(LogScanner.prototype, 'at')
  vi.spyOn(LogScanner.prototype, 'read').mockImplementationOnce(function (
    this: LogScanner,
    offset,
    done,
  ) {
    read.call(this, offset, (error) => {
      resume = () => done(error)
    })
  })
  const forwarding = client.admin.forwardGroup('g', { to: wide })
  await cluster.until(() => resume !== undefined)
  await cluster.partition(await cluster.leader(jobs))
  await cluster.until(() => answers.length > 0)
  await cluster.heal()
  await forwarding
  scanning.mockClear()
  resume!()
  await cluster.advance('1s')
  expect(scanning).not.toHaveBeenCalled()
  expect(answers).toMatchObject([{ error: { code: 'QUORATE_UNKNOWN_OUTCOME' } }])
  expect(numbersOf((await recordsOf(client, wide)).map(({ value }) => value))).toEqual(range(5))
})
