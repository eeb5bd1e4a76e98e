import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { temporaryFolder } from '@quorate/cluster-tests'
import { expect, test } from 'vitest'
import { diskOf, findIoController } from '../src/io-cgroups.ts'

/** Creates plain files that stand in for a mounted tree of cgroups, and returns their root. */
function treeOf(files: Record<string, string>): string {
  const root = temporaryFolder('cgroups')
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return root
}

test('with cgroup v2, the cgroups go below the nearest one that passes on the io controller', () => {
  const root = treeOf({
    'cgroup.subtree_control': 'cpu io memory\n',
    'user.slice/cgroup.subtree_control': 'io memory\n',
    'user.slice/user-0.slice/cgroup.subtree_control': 'memory\n',
    'user.slice/user-0.slice/shell.scope/cgroup.subtree_control': '',
  })
  expect(findIoController('0::/user.slice/user-0.slice/shell.scope\n', root)).toMatchObject({
    version: 2,
    parent: join(root, 'user.slice'),
    own: join(root, 'user.slice/user-0.slice/shell.scope'),
  })
})

test('with cgroup v2, limits and counters concern only the given device', () => {
  const root = treeOf({
    'cgroup.subtree_control': 'io\n',
    'server/io.stat': [
      '8:16 rbytes=1 wbytes=2 rios=1 wios=1 dbytes=0 dios=0',
      '8:1 rbytes=4096 wbytes=8192 rios=1 wios=2 dbytes=512 dios=1',
    ].join('\n'),
  })
  const { limitFiles, traffic } = findIoController('0::/\n', root)
  expect(limitFiles('8:1', 1000)).toEqual({ 'io.max': '8:1 rbps=1000 wbps=1000' })
  expect(limitFiles('8:1', undefined)).toEqual({ 'io.max': '8:1 rbps=max wbps=max' })
  expect(traffic(join(root, 'server'), '8:1')).toEqual({ readBytes: 4096, writtenBytes: 8192 })
  expect(traffic(join(root, 'server'), '8:0')).toEqual({ readBytes: 0, writtenBytes: 0 })
})

test('a system without a controller for disks is refused with advice', () => {
  const root = treeOf({ 'cgroup.subtree_control': 'cpu memory\n' })
  expect(() => findIoController('0::/shell.scope\n', root)).toThrow('echo +io')
  expect(() => findIoController('', join(root, 'missing'))).toThrow('needs root on Linux')
})

test('a directory that is not on a block device is refused with advice', () => {
  expect(() => diskOf('/dev')).toThrow('Set TMPDIR')
})
