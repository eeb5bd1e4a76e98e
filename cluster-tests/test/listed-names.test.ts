import { expect, test } from 'vitest'
import { listedNames } from '../src/released/exported-names.ts'

test('names are read as a program imports them, and no export is passed over', () => {
  const source = [
    "export { one, type Two, inner as three } from './a.ts'",
    "export type {\n  Four,\n  // Five,\n} from './b.ts'",
  ].join('\n')
  expect(listedNames(source)).toEqual(['one', 'Two', 'three', 'Four'])
  expect(() => listedNames(`${source}\nexport type Six = 6`)).toThrow('not in a list')
})
