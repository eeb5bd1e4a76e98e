// The simulated bucket: its faults follow from the seed, and they do what a real store can do.
import { Simulation } from '@quorate/actors/testing'
import {
  type BucketFaults,
  SimulatedBucket,
} from '@quorate/laboratory/simulator/devices/simulated-bucket'
import { writeNewFileSync } from '@quorate/node/storage/folder/checked-text'
import { expect, test } from 'vitest'

/** Starts an upload without blocking, and records when it ends and whether it has failed. */
function upload(seed: string, faults: BucketFaults) {
  const simulation = new Simulation(seed)
  const bucket = new SimulatedBucket({
    name: 'acme',
    scheduler: simulation,
    random: simulation.random,
  })
  bucket.faults = faults
  const { disk, folder, store } = bucket.process('prod')
  writeNewFileSync(disk, `${folder}/tmp/1`, Uint8Array.of(1))
  disk.renameSync(`${folder}/tmp/1`, `${folder}/file`)
  const ends: { atMs: number; hasFailed: boolean }[] = []
  disk.syncFolder(folder, (error) =>
    ends.push({ atMs: simulation.nowMs, hasFailed: error !== undefined }),
  )
  return { simulation, bucket, store, ends }
}

test('the same seed gives the same faults', () => {
  const endsOf = (seed: string) => {
    const { simulation, ends } = upload(seed, { failShare: 0.5, stallShare: 0.5 })
    simulation.runUntil(200_000)
    return ends
  }
  expect(endsOf('one')).toHaveLength(1)
  expect(endsOf('one')).toEqual(endsOf('one'))
  expect(endsOf('one')).not.toEqual(endsOf('other'))
})

test('an upload can take effect after its caller has given up', () => {
  const { simulation, bucket, ends } = upload('late', { lateShare: 1, lateMsMax: 3_600_000 })
  simulation.runUntilTrue(() => ends.length > 0, 70_000)
  expect(ends).toMatchObject([{ hasFailed: true }])
  bucket.objects.clear()
  simulation.runUntil(3_700_000)
  expect([...bucket.objects.keys()]).toEqual(['prod/file'])
})

test('a killed process gets no callback, and its running upload may or may not be stored', () => {
  const stored = ['a', 'b', 'c', 'd', 'e', 'f'].map((seed) => {
    const { simulation, bucket, store, ends } = upload(seed, {})
    store.kill()
    simulation.runUntil(60_000)
    expect(ends).toEqual([])
    return bucket.objects.size
  })
  expect(new Set(stored)).toEqual(new Set([0, 1]))
})
