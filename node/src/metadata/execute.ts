// Applies one metadata command to the state. The result depends only on the state, the command, and the index and time
// of its entry, so it is the same on every replica. A command that must be refused produces an error reply. If no
// correct leader could have built the command from this state, for example because its replica ids are wrong,
// MachineDisagreement is thrown and the replica halts.
import { limits } from '../limits/limits.ts'
import {
  type AllocateProducerIds,
  type ConfirmDrop,
  isAccessCommand,
  isGroupCommand,
  type MetadataCommand,
  type SetLevel,
  type SetRebalancing,
} from './commands.ts'
import { executeAccess } from './execute-access.ts'
import { executeGroup } from './execute-groups.ts'
import {
  addNode,
  confirmTopic,
  forgetNode,
  registerNode,
  removeNode,
  replaceNode,
  setAddress,
  setKafkaAddress,
  setZone,
} from './execute-nodes.ts'
import {
  changeReplicas,
  replaceReplica,
  replicasChanged,
  setMetadataVoters,
} from './execute-places.ts'
import {
  alterTopic,
  closeOrDelete,
  createTopic,
  deleteTopic,
  growTopic,
  markDeciding,
} from './execute-topics.ts'
import { type CommandPosition, type Execution, inRange, refused, unchanged } from './execution.ts'
import { executeRegistration, executeUnregistration } from './kafka-groups.ts'
import type { MetadataState } from './state.ts'

/** Applies one command to `state`. The state is unchanged if this throws or returns an error reply. */
export function execute(
  state: MetadataState,
  command: MetadataCommand,
  entry: CommandPosition,
): Execution {
  if (isGroupCommand(command)) return executeGroup(state, command, entry)
  if (isAccessCommand(command)) return executeAccess(state.access, command, entry)
  switch (command.kind) {
    case 'create-topic':
      return createTopic(state, command, entry)
    case 'alter-topic':
      return alterTopic(state, command, entry)
    case 'grow-topic':
      return growTopic(state, command, entry)
    case 'delete-topic':
      return deleteTopic(state, command, entry)
    case 'register-kafka-group':
      return executeRegistration(state, command.name, command.topicId, entry)
    case 'unregister-kafka-group':
      return executeUnregistration(state, command.name, command.topicId, entry)
    case 'mark-deciding':
      return markDeciding(state, command.topicId)
    case 'close-topic':
      return closeOrDelete(state, command.topicId, entry)
    case 'register-node':
      return registerNode(state, command)
    case 'set-address':
      return setAddress(state, command)
    case 'set-zone':
      return setZone(state, command)
    case 'set-kafka-address':
      return setKafkaAddress(state, command)
    case 'allocate-producer-ids':
      return allocateProducerIds(state, command)
    case 'confirm-drop':
      return confirmDrop(state, command)
    case 'add-node':
      return addNode(state, command, entry)
    case 'replace-node':
      return replaceNode(state, command, entry)
    case 'remove-node':
      return removeNode(state, command)
    case 'forget-node':
      return forgetNode(state, command)
    case 'change-replicas':
    case 'resize-partition':
      return changeReplicas(state, command, entry)
    case 'replicas-changed':
      return replicasChanged(state, command, entry)
    case 'replace-replica':
      return replaceReplica(state, command, entry)
    case 'set-metadata-voters':
      return setMetadataVoters(state, command, entry)
    case 'set-rebalancing':
      return setRebalancing(state, command)
    case 'degrade':
      state.degradedBelow = command.below === 'off' ? undefined : command.below
      return unchanged
    case 'set-backup-time':
      // An earlier time replaces a later one, so that one backup with a wrong clock does not hide those that follow.
      state.lastBackupMs = command.timeMs
      return unchanged
    case 'set-level':
      return setLevel(state, command)
  }
}

function allocateProducerIds(state: MetadataState, command: AllocateProducerIds): Execution {
  const { nodeId, count } = command
  if (!state.nodes.has(nodeId)) {
    return refused('QUORATE_WRONG_NODE', `node ${nodeId} is not registered`)
  }
  if (!inRange(count, limits.producerIdBlockMax)) {
    return refused(
      'QUORATE_INVALID_ARGUMENT',
      `count is ${count}, allowed is 1 to ${limits.producerIdBlockMax}`,
    )
  }
  const firstId = state.nextProducerId
  state.nextProducerId += count
  return { reply: { firstId, count } }
}

function confirmDrop(state: MetadataState, command: ConfirmDrop): Execution {
  const { nodeId, topicId, replicaId } = command
  confirmTopic(state, topicId, nodeId, replicaId)
  const tombstone = replicaId === undefined ? undefined : state.replicaTombstones.get(replicaId)
  if (tombstone?.nodeId === nodeId) state.replicaTombstones.delete(tombstone.replicaId)
  return unchanged
}

function setRebalancing(state: MetadataState, { on }: SetRebalancing): Execution {
  if (state.rebalancing === on) return unchanged
  state.rebalancing = on
  return { reply: {}, change: { kind: 'rebalancing-changed', on } }
}

function setLevel(state: MetadataState, { level, prepared }: SetLevel): Execution {
  if (level <= state.level) return unchanged
  if (level > state.level + 1) {
    return refused('QUORATE_INVALID_ARGUMENT', `level ${level}, the next is ${state.level + 1}`)
  }
  const unprepared = [...state.nodes.values()].find(
    ({ nodeId, incarnation, leaving }) =>
      !leaving &&
      !prepared.some((node) => node.nodeId === nodeId && node.incarnation === incarnation),
  )
  if (unprepared !== undefined) return refused('QUORATE_UNSUPPORTED', unprepared.nodeId)
  state.level = level
  return { reply: {}, change: { kind: 'level-raised', level } }
}
