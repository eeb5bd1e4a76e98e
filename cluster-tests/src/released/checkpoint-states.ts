// Checks that this checkout loses nothing when it loads the partition checkpoints of a release. Some state
// has no effect that a client can provoke at will, such as the sequence numbers of producers. Writing a
// loaded state again at the release's feature level shows that this state was kept too.
import { encodeMachine, MachineDecoder } from '@quorate/node/partition/machine/machine-codec'
import { partKinds } from '@quorate/node/partition/parts/part-kinds'
import { createNodeDisk, dumpStorage, groupKey, metadataGroup } from 'quorate/laboratory'

/** Returns the state in the newest checkpoint of each partition that has one. The node must be stopped. */
export function partitionStates(data: string): Buffer[] {
  return dumpStorage(createNodeDisk(), data).groups.flatMap(({ group, checkpoint }) =>
    checkpoint === undefined || groupKey(group) === groupKey(metadataGroup)
      ? []
      : [Buffer.from(checkpoint.state)],
  )
}

/** Loads a partition state, and encodes it as a node does in a cluster of the given feature level. */
export function rewritten(state: Uint8Array, level: number): Buffer {
  const decoder = new MachineDecoder(partKinds)
  decoder.read(state)
  const encoded = encodeMachine(decoder.finish(), partKinds, { has: (needed) => needed <= level })
  return Buffer.concat([...encoded.pieces])
}
