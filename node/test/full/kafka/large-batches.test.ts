// The largest batch of a Kafka producer, and its even larger dead letter, take every path between nodes and disks.
import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import { damageableFiles } from '@quorate/laboratory/simulator/devices/damageable-files'
import { maxKafkaBatchBytes } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { kafkaBatch, valueFilling } from '../../kafka/batches.ts'
import { consumed, onBothSides, produce, routeOf, streamed } from '../../kafka/both-sides.ts'
import type { TestCluster } from '../../node/cluster.ts'

const value = valueFilling(maxKafkaBatchBytes)
const values = ['before', value, 'after']

/** Overwrites one block of every file that holds the value. */
function damage(cluster: TestCluster, node: string): void {
  const { disk } = cluster.node(node)
  for (const { path, sizeBytes } of damageableFiles(disk, dataFolder)) {
    const bytes = Buffer.alloc(sizeBytes)
    disk.syncedView().openSync(path, 'read').readSync(bytes, 0)
    const at = bytes.indexOf(value.slice(0, 100))
    if (at >= 0) disk.damage.apply({ kind: 'zero', path, from: Math.ceil(at / 4096) * 4096 })
  }
}

test.each([
  ['direct links', {}],
  ['a fabric', { fabric: {} }],
])(
  'the largest batches survive a failover, damage, a move and a restore over %s',
  (_name, options) =>
    onBothSides(
      3,
      async (scene) => {
        const { cluster } = scene
        const check = async (): Promise<void> => {
          const records = [...(await streamed(scene)), ...(await streamed(scene, '$dlq.g'))]
          expect(records.map((record) => values.indexOf(record.value))).toEqual([0, 1, 2, 1])
        }
        produce(
          scene,
          ...values.map((each) =>
            kafkaBatch([{ value: each }], each === value ? 'none' : 'snappy'),
          ),
        )
        expect(await consumed(scene)).toHaveLength(2)

        const { leader } = routeOf(scene)
        cluster.crash(leader, 'power')
        await check()
        damage(cluster, leader)
        cluster.start(leader)
        await scene.until(() => cluster.events(leader, 'storage.repaired').length > 0)

        const nats = cluster.client('n1')
        cluster.join('node-add', 'n4', nats)
        cluster.untilReady()
        expect(
          nats.call('move', 'jobs', { partition: 0, replicas: ['n4', 'n1', 'n2'] }).error,
        ).toBeUndefined()
        await scene.until(() => routeOf(scene).leader === 'n4')
        await check()

        await scene.restore()
        await check()
      },
      options,
    ),
)
