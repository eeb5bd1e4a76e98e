import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { expect, onTestFinished, test, vi } from 'vitest'
import { pacedListener } from '../../src/scheduling/paced-reading.io.ts'

/** Reads a burst whose slices take `sliceMs` each. Returns the number of slices in each turn of the event loop. */
async function slicesByTurn(sliceMs: number): Promise<number[]> {
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  let turn = 0
  let counter = setImmediate(function count() {
    turn += 1
    counter = setImmediate(count)
  })
  const socket = new PassThrough()
  const slices: { turn: number; slice: Buffer }[] = []
  const read = (slice: Buffer) => {
    nowMs += sliceMs
    slices.push({ turn, slice })
  }
  socket.on('data', pacedListener(socket, read))
  // Other work between two chunks must not count as reading.
  socket.on('data', () => {
    nowMs += 50
  })
  const chunks = ['abc', 'defgh'].map((pattern) => Buffer.alloc(32 * 1024, pattern))
  for (const chunk of chunks) socket.write(chunk)
  await once(socket.end(), 'end')
  clearImmediate(counter)
  expect(slices.map(({ slice }) => slice).join('')).toBe(chunks.join(''))
  return [...Map.groupBy(slices, (each) => each.turn).values()].map(({ length }) => length)
}

test('input that is cheap to read passes in one turn of the event loop', async () => {
  expect(await slicesByTurn(0)).toEqual([8])
})

test('expensive input is spread over several turns, and arrives complete and in order', async () => {
  expect(await slicesByTurn(4)).toEqual([3, 3, 2])
})
