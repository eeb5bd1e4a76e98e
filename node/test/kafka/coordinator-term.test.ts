// The work of the Kafka coordinator ends with its term, and the next coordinator continues it.

import { expect, onTestFinished, test, vi } from 'vitest'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import type { NodeContext } from '../../src/handlers/common/context.ts'
import { handlers } from '../../src/handlers/modules.ts'
import { MixedRig } from './mixed-rig.ts'

/** Starts three nodes, and returns them with the services that the coordinator's node offers its handlers. */
function start() {
  const rig = new MixedRig(3)
  const status = vi.spyOn(handlers, 'status')
  onTestFinished(() => status.mockRestore())
  rig.cluster.client(rig.coordinator()).call('status', undefined)
  rig.cluster.pass(2000)
  return { rig, context: status.mock.calls[0]![0] }
}

/** Keeps a node's linearizable reads of the metadata waiting. `release` answers them with the node's own copy. */
function holdReads({ metadataLog }: NodeContext) {
  const reads = vi.spyOn(metadataLog, 'synchronize').mockImplementation(() => {})
  const release = (): void => {
    const held = [...reads.mock.calls]
    reads.mockRestore()
    for (const [, done] of held) done({ value: 0 })
  }
  return { count: () => reads.mock.calls.length, release }
}

/** Cuts the coordinator off until another node has taken over. */
function depose({ cluster }: MixedRig, context: NodeContext): void {
  const { self } = context.cluster
  for (const name of cluster.names) if (name !== self) cluster.network.cut(self, name)
  cluster.until('the coordinator steps down', () => context.kafka.coordinator === undefined)
  cluster.pass(5000)
}

test('the mirror of a deposed coordinator stops, and its successor registers the group', () => {
  const { rig, context } = start()
  const reads = holdReads(context)
  rig.join('g')
  rig.cluster.until('the mirror begins the registration', () => reads.count() > 0)
  expect(context.metadata().state.groups.all.has('g')).toBe(false)
  depose(rig, context)
  const proposals = vi.spyOn(context.metadataLog, 'propose')
  const calls = vi.spyOn(context.peers, 'callAll')
  reads.release()
  rig.cluster.pass(3000)
  expect(proposals).not.toHaveBeenCalled()
  expect(calls.mock.calls.map(([method]) => method.name)).not.toContain('kafka-mirror')
  const successor = rig.cluster.names.find((name) => name !== context.cluster.self)!
  expect(rig.cluster.client(successor).call('group-list', undefined).groups).toMatchObject([
    { group: 'g' },
  ])
})

test('a deletion that waits for the metadata ends with the term, and the next coordinator completes it', () => {
  const { rig, context } = start()
  rig.commit('g', [1])
  rig.cluster.pass(3000)
  const reads = holdReads(context)
  const deletion = rig.kafka().ask('DeleteGroups', { groupNames: ['g'] })
  rig.cluster.until('the deletion reaches the registration', () => reads.count() > 0)
  depose(rig, context)
  expect(deletion.response?.results).toMatchObject([{ errorCode: kafkaErrors.NOT_COORDINATOR }])
  const proposals = vi.spyOn(context.metadataLog, 'propose')
  reads.release()
  expect(proposals).not.toHaveBeenCalled()
  rig.cluster.network.healAll()
  rig.cluster.pass(10_000)
  expect(rig.names()).toEqual(['g'])
  const repeated = rig.kafka().request('DeleteGroups', { groupNames: ['g'] })
  expect([repeated.results[0]!.errorCode, rig.names()]).toEqual([kafkaErrors.NONE, []])
})

test('a defect in one round of the mirror is logged, and the next round runs in the same term', () => {
  const { rig, context } = start()
  const { coordinator } = context.kafka
  rig.commit('g', [1])
  vi.spyOn(context.peers, 'callAll').mockImplementationOnce(() => {
    throw new Error('a bug')
  })
  rig.cluster.pass(2000)
  expect(rig.cluster.defects.splice(0)).toHaveLength(1)
  expect(rig.describe('g').lag).toBe(9)
  expect(context.kafka.coordinator).toBe(coordinator)
})
