import { expect, test } from 'vitest'
import { NodeStanding } from '../../src/duties/node-standing.ts'
import { grownBy } from '../../src/mesh/folder-history.ts'
import { isOutOfDateText } from '../../src/text/out-of-date.ts'

test('a handshake that an announcement has overtaken is refused without blaming the data directory', () => {
  const [earlierBoot, boot, laterBoot] = [7, 8, 9]
  const own = grownBy({ nodeId: 'n2', incarnation: '0123456789abcdef', age: 0 }, earlierBoot)
  const standing = new NodeStanding({
    nodeId: 'n1',
    opened: { identity: { nodeId: 'n1', plan: { nodes: [] } } },
    members: new Map(),
    age: { seen: () => grownBy(own, boot) },
  } as never)
  const overtaken = standing.heard({ own, seen: [] }, boot)
  expect(overtaken).toContain('has overtaken its handshake')
  expect(isOutOfDateText(overtaken!)).toBe(false)
  expect(standing.heard({ own, seen: [] }, laterBoot)).toContain('restored from an older copy')
  // When a link moves to a new connection, the third argument is the age of the peer's data directory that this node knew
  // when it began the handshake. The peer's answer is accepted if it is from the same process and has at least that age.
  expect(standing.heard({ own, seen: [] }, boot, own.age)).toBeUndefined()
  expect(standing.heard({ own, seen: [] }, boot, own.age + 1)).toContain('has overtaken')
  expect(standing.heard({ own, seen: [] }, laterBoot, own.age)).toContain('older copy')
})
