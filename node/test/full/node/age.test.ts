import {
  type FolderSnapshot,
  restoreSnapshot,
  snapshotOf,
} from '@quorate/laboratory/simulator/devices/disk-snapshot'
import { afterEach, describe, expect, test } from 'vitest'
import { readAgesSync } from '../../../src/storage/folder/age-file.ts'
import type { TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

const imageOf = (name: string) => snapshotOf(cluster.node(name).disk, '/data')!

function putBack(name: string, image: FolderSnapshot): void {
  cluster.crash(name, 'power')
  restoreSnapshot(cluster.node(name).disk, '/data', image)
  cluster.start(name)
}

function write(client: TestClient, count: number): void {
  for (let at = 0; at < count; at += 1) {
    expect(client.produce('orders', `v${at}`).error).toBeUndefined()
  }
}

const linksOf = (name: string) =>
  cluster.names.filter((each) =>
    cluster.events(each, 'mesh.link-up').some(({ fields }) => fields['peer'] === name),
  )

describe('a node whose disk is put back to an earlier image', () => {
  test('is let in by nobody, until it is replaced', () => {
    cluster = TestCluster.ready('put-back', 3)
    const client = cluster.client('n1')
    client.create('orders')
    write(client, 5)
    cluster.pass(15_000)
    const image = imageOf('n3')
    cluster.pass(15_000)
    write(client, 5)
    putBack('n3', image)
    cluster.pass(10_000)
    expect(cluster.isReady('n3')).toBe(false)
    expect(cluster.events('n3', 'raft.leader-elected')).toEqual([])
    const [refusal] = cluster.events('n3', 'mesh.link-failed')
    expect(refusal!.fields).toMatchObject({ code: 'QUORATE_WRONG_NODE' })
    expect(String(refusal!.fields['detail'])).toMatch(/of n3 .* older copy.* n[12] has the data/)
    // However often it is started, and however long it waits, it grows no older by that.
    for (let at = 0; at < 5; at += 1) {
      cluster.crash('n3')
      cluster.start('n3')
      cluster.pass(20_000)
    }
    expect(cluster.isReady('n3')).toBe(false)
    write(client, 5)
    cluster.crash('n3')
    cluster.join('node-replace', 'n3', client)
    cluster.untilReady()
  })

  test('is let in by no node that was started again, or has come since', () => {
    cluster = TestCluster.ready('put-back-later', 3)
    const client = cluster.client('n1')
    client.create('orders')
    cluster.pass(15_000)
    const image = imageOf('n3')
    cluster.pass(25_000)
    cluster.crash('n3', 'power')
    for (const name of ['n1', 'n2']) {
      cluster.crash(name, 'power')
      cluster.start(name)
    }
    cluster.until('n1 and n2 are ready', () => cluster.isReady('n1') && cluster.isReady('n2'))
    const again = cluster.client('n1')
    cluster.join('node-add', 'n4', again)
    cluster.pass(15_000)
    putBack('n3', image)
    cluster.pass(10_000)
    expect(cluster.isReady('n3')).toBe(false)
    expect(linksOf('n3')).toEqual([])
    write(again, 5)
  })
})

test('nodes that are all put back to one moment go on from there', () => {
  cluster = TestCluster.ready('put-back-all', 3)
  const client = cluster.client('n1')
  client.create('orders')
  write(client, 5)
  cluster.pass(25_000)
  const images = cluster.names.map(imageOf)
  cluster.pass(25_000)
  write(client, 5)
  for (const name of cluster.names) cluster.crash(name, 'power')
  for (const [at, name] of cluster.names.entries()) {
    restoreSnapshot(cluster.node(name).disk, '/data', images[at]!)
    cluster.start(name)
  }
  cluster.untilReady()
  write(cluster.client('n2'), 5)
})

test('a folder ages while others see it, and over restarts', () => {
  cluster = TestCluster.ready('ages', 3)
  const age = (name: string) => readAgesSync(cluster.node(name).disk.process(), '/data')
  cluster.pass(35_000)
  expect(age('n3').age).toBeGreaterThanOrEqual(3)
  expect(
    age('n1')
      .peers.map(({ nodeId }) => nodeId)
      .sort(),
  ).toEqual(['n2', 'n3'])
  const before = age('n3').age
  for (const name of ['n1', 'n2']) cluster.crash(name, 'power')
  cluster.pass(30_000)
  expect(age('n3').age).toBeLessThanOrEqual(before + 1)
  for (const name of ['n1', 'n2']) cluster.start(name)
  cluster.untilReady()
  cluster.pass(20_000)
  expect(age('n3').age).toBeGreaterThan(before)
})
