import { expect, test } from 'vitest'
import { LineNotes } from '../src/records/lines.ts'

test('lines that readers may stumble over are named once, by their number', () => {
  const said: string[] = []
  const notes = new LineNotes((note) => said.push(note))
  const lines = ['größe', 'one\r', 'two\r', 'Müller', 'Möller', '']
  for (const [index, line] of lines.entries()) {
    notes.inspect(
      new Uint8Array(Buffer.from(line, index === 3 || index === 4 ? 'latin1' : 'utf8')),
      index + 1,
    )
  }
  expect(said).toHaveLength(2)
  expect(said[0]).toMatch(/^line 2 ends with a carriage return/)
  expect(said[1]).toMatch(/^line 4 is not UTF-8/)
})

test('the note about a JSON array says that its lines are stored all the same', () => {
  const said: string[] = []
  new LineNotes((note) => said.push(note)).inspect(Buffer.from('[{"id":1}]'), 1)
  expect(said).toEqual([expect.stringMatching(/^the lines are stored as they are, .*jq -c/)])
})
