// Calls and implementations that were written against the first release still compile. The compiler
// judges these, in `npm run check`.
import type { Link } from '@quorate/client/testing'
import type { NodeEnvironment, SimulatedDisk } from 'quorate/laboratory'
import { expectTypeOf, test } from 'vitest'

test('a link of a user is given payloads in one piece', () => {
  expectTypeOf<Link['request']>().parameter(1).toEqualTypeOf<Uint8Array>()
})

test('a node can be failed with a reason alone', () => {
  expectTypeOf<NodeEnvironment['failed']>().toExtend<(reason: string) => void>()
})

test('a simulated disk is asked for room with content and size', () => {
  expectTypeOf<SimulatedDisk['hasRoomFor']>().toExtend<(content: never, size: number) => boolean>()
})
