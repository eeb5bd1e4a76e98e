import { QuorateError } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { GuidedError } from '../src/common/errors.ts'
import { describeAway, explained } from '../src/common/quorum.ts'
import { describeFailure } from '../src/failure.ts'

const status = (metadataLeader: string | null, ...up: boolean[]) => ({
  answeredBy: 'n1',
  metadataLeader,
  nodes: up.map((each, index) => ({ node: `n${index + 1}`, up: each })),
})
const asked =
  (...up: boolean[]) =>
  async () =>
    status(null, ...up)
const context = { command: 'quorate consume', verbose: false }

describe('a command that fails while nodes are away', () => {
  test('names them, and says when there is no quorum', () => {
    expect(describeAway(status('n1', true, true, true))).toBeUndefined()
    expect(describeAway(status('n1', true, true, false))).toBe('n3 does not answer')
    expect(describeAway(status('n1', true, false))).toBe('n2 does not answer')
    expect(describeAway(status(null, true, false, false))).toBe(
      'no quorum: n1 cannot reach n2, n3, and may itself be the node that is cut off',
    )
    expect(describeAway(status('n2', true, false, false))).toMatch(/^no quorum: n1 /)
  })

  test('keeps its code and its exit code, and says what to do', async () => {
    const error = new QuorateError('QUORATE_NOT_LEADER')
    const found = describeFailure(await explained(asked(true, false, false), error), context)
    expect(found.exitCode).toBe(1)
    expect(found.text).toMatch(
      /^QUORATE_NOT_LEADER: .*\ncause: no quorum: .*\nnext: ask another node/,
    )
  })

  test('keeps the way to go on with a load', async () => {
    const later = ['run the same command with --from-line 7']
    const error = new GuidedError(new QuorateError('QUORATE_DELIVERY_TIMEOUT'), { later })
    const found = describeFailure(await explained(asked(true, false), error), context)
    expect(found.text).toMatch(
      /no quorum.*\nnext: .*\nthen: run the same command with --from-line 7\n/,
    )
  })

  test('says what to do about an address that only the nodes can reach', async () => {
    const error = new QuorateError('QUORATE_CONNECTION_FAILED', 'the leader cannot be reached')
    const found = describeFailure(await explained(asked(true, true, true), error), context)
    expect(found.text).toContain(
      'next: give each node an address that is reachable from this machine',
    )
  })

  test('is left alone when it is about something else, or when nobody can say more', async () => {
    const about = new QuorateError('QUORATE_UNKNOWN_TOPIC')
    expect(await explained(asked(true, false, false), about)).toBe(about)
    const late = new QuorateError('QUORATE_TIMEOUT')
    expect(await explained(asked(true, true, true), late)).toBe(late)
    const deaf = () => Promise.reject(late)
    expect(await explained(deaf, late)).toBe(late)
  })
})
