import { Simulation } from '@quorate/actors/testing'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import { expect, test } from 'vitest'
import {
  readSecretsSync,
  type StoredSecrets,
  saveSecrets,
  secretPaths,
  writeSecretsSync,
} from '../../src/storage/folder/secret.ts'

const [old, fresh] = ['ab'.repeat(32), 'cd'.repeat(32)]
const stages: readonly StoredSecrets[] = [
  { secret: old },
  { secret: old, next: { secret: fresh, isProven: false } },
  { secret: old, next: { secret: fresh, isProven: true } },
  { secret: fresh },
]

/** Starts the round that leads to `stages[round]`, and crashes after `steps` events, or once it is complete. */
function interrupted(round: number, steps: number, kind: 'kill' | 'power') {
  const simulation = new Simulation(`secret ${round} ${steps}`)
  const disk = new SimulatedDisk({ name: 'disk', scheduler: simulation, random: simulation.random })
  for (const folder of ['/data', '/data/wal']) disk.process().makeFolderSync(folder)
  writeSecretsSync(disk.process(), '/data', stages[round - 1]!)
  for (const folder of ['/data/wal', '/data', '/']) disk.process().syncFolderSync(folder)
  let isSaved = false
  saveSecrets(disk.process(), '/data', stages[round]!, (error) => {
    isSaved = error === undefined
  })
  let left = steps
  simulation.runUntilTrue(() => isSaved || left-- === 0, 1000)
  disk.crash(kind)
  return { disk, isSaved }
}

test.each([1, 2, 3])(
  'a crash at any point of round %i leaves the old or the new secrets, which then last',
  (round) => {
    for (const kind of ['kill', 'power'] as const) {
      for (let steps = 0, isDone = false; !isDone; steps++) {
        const { disk, isSaved } = interrupted(round, steps, kind)
        isDone = isSaved
        const { secrets, reports } = readSecretsSync(disk.process(), '/data', 'write')
        expect(stages.slice(isSaved ? round : round - 1, round + 1)).toContainEqual(secrets)
        expect(reports).toEqual([])
        // What a node has started with survives a power cut, and the loss of either copy.
        disk.crash('power')
        expect(readSecretsSync(disk.process(), '/data', 'read')).toEqual({ secrets, reports: [] })
        disk.process().removeSync(secretPaths('/data')[steps % 2]!)
        expect(readSecretsSync(disk.process(), '/data', 'read').secrets).toEqual(secrets)
      }
    }
  },
)
