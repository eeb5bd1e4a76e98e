// What a node reports after it has started without its WAL files.
import { expect, test } from 'vitest'
import { folder, metadata, TestNode } from './harness.ts'

test('a missing WAL file is reported once, and only until every replica has caught up', () => {
  const node = new TestNode('lost-wal').open()
  node.append([100, 100], 1)
  node.run(100).crash('kill')
  const disk = node.disk.process()
  const paths = disk
    .listSync(`${folder}/wal`)
    .filter((name) => name.startsWith('wal-'))
    .map((name) => `${folder}/wal/${name}`)
  for (const path of paths) disk.removeSync(path)
  node.open()
  const open = () => node.storage.damage().filter(({ state }) => state !== 'repaired')
  const faulty = open().filter(({ state }) => state === 'faulty')
  expect(faulty.map(({ file }) => file)).toEqual(paths)
  expect(faulty[0]!.detail).toContain('from the other nodes')
  node.wait((done) => node.storage.setTailKnown(metadata, done))
  expect(open()).toEqual([])
})
