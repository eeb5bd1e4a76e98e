// What the tests of online backups share: filling topics, and looking into a backup.
import type { BackupRecentRequest } from '@quorate/protocol/private'
import { expect } from 'vitest'
import type { TestClient } from '../../node/test/node/client.ts'
import type { TestCluster } from '../../node/test/node/cluster.ts'
import type { BackupShard } from '../src/files/manifest.ts'
import type { Backup } from '../src/files/reader.ts'
import type { OnlineBackupOptions } from '../src/online/online-backup.ts'
import { verifyBackup } from '../src/replay/verify.ts'

export const kib = 1024

type Request = OnlineBackupOptions['request']
export interface Seen {
  readonly verb: string
  readonly address: string | undefined
  readonly topicId?: number
  readonly part?: string
  readonly lastIndex?: number
  readonly sizeBytes?: number
  readonly logs?: BackupRecentRequest['logs']
}

/** Writes records of `sizeBytes` to partition 0. */
export function fill(client: TestClient, topic: string, count: number, sizeBytes = kib): void {
  for (let at = 0; at < count; at += 1) {
    const reply = client.produce(topic, 'x'.repeat(sizeBytes), { 'q-partition': '0' })
    expect(reply.error).toBeUndefined()
  }
}

export function leaderOf(client: TestClient, topic: string, partition = 0): string {
  return client.leaderOf(topic, partition)
}

/** Creates a topic whose only partition has its replicas on `nodes`, and is led by the first of them. */
export function createOn(
  cluster: TestCluster,
  client: TestClient,
  topic: string,
  nodes: readonly string[],
): void {
  client.create(topic, { replicas: nodes.length })
  client.call('move', topic, { partition: 0, replicas: nodes })
  cluster.until(`${topic} has moved`, () => {
    cluster.pass(200)
    const { replicas } = client.call('describe', topic).partitionStates[0]
    return replicas.length === nodes.length && leaderOf(client, topic) === nodes[0]
  })
  cluster.pass(1000)
}

/** Returns partition 0 of a topic in a backup, after checking that the whole backup can be replayed. */
export function verified(backup: Backup, topic: string): BackupShard | undefined {
  expect(verifyBackup(backup, backup.manifest.id).problems).toEqual([])
  return backup.manifest.shards.find((shard) => shard.topic === topic)
}

/** Holds back the requests of a backup that `isHeld` chooses, so that a test can act at an exact step. */
export class Gate {
  readonly seen: Seen[] = []
  readonly #held: (() => void)[] = []
  isHeld: (request: Seen) => boolean

  constructor(isHeld: (request: Seen) => boolean = () => false) {
    this.isHeld = isHeld
  }

  readonly around =
    (request: Request): Request =>
    (sent, done) => {
      const seen = { verb: sent.verb, address: sent.address, ...sent.body }
      this.seen.push(seen)
      if (this.isHeld(seen)) this.#held.push(() => request(sent, done))
      else request(sent, done)
    }

  get isHolding(): boolean {
    return this.#held.length > 0
  }

  /** Waits until a request is held, runs `act`, and sends the request. With `isLast`, no later request is held. */
  at(cluster: TestCluster, act: () => void, isLast = true): void {
    cluster.until('a request is held', () => this.isHolding)
    act()
    if (isLast) this.isHeld = () => false
    for (const send of this.#held.splice(0)) send()
  }
}
