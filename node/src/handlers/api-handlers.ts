// One function per verb of the API, free of any door. Decides which handler answers; a handler that
// throws a QuorateError is answered by the door with that error.

import {
  groupNameRule,
  isLetterTopic,
  QuorateError,
  topicNameRule,
  type Verb,
  validGroupName,
  validTopicName,
} from '@quorate/protocol'
import type { ApiHandler, ApiRequest } from '../api.ts'
import { handleAck } from './ack.ts'
import { handleDegrade } from './degrade.ts'
import { handleDelete } from './delete.ts'
import { handleDescribe } from './describe.ts'
import { handleDiagnose } from './doctor/diagnose.ts'
import { handleFetch } from './fetch.ts'
import { handleGiveUp } from './give-up.ts'
import { handleGroupDelete, handleGroupPause } from './groups/change.ts'
import { handleInFlight } from './groups/in-flight.ts'
import { handleGroupMembers } from './groups/members.ts'
import { handleGroupDescribe, handleGroupList } from './groups/overview.ts'
import { handleGroupReset } from './groups/reset.ts'
import { handleSelection } from './groups/select.ts'
import { handleJoin } from './join.ts'
import { checkLetterVerb } from './letters/guard.ts'
import { handleDeadLetters } from './letters/list.ts'
import { handleLettersTake } from './letters/take.ts'
import {
  handleCanStop,
  handleMove,
  handleNodeAdd,
  handleNodeRemove,
  handleNodeReplace,
  handleRebalance,
} from './membership.ts'
import { handleNext } from './next.ts'
import { handleOffsets } from './offsets.ts'
import type { OwnNode } from './own-node.ts'
import { Patience } from './patience.ts'
import { handleProduce } from './produce.ts'
import { ProducerIds } from './producer.ts'
import { handleLeader, handleRoute } from './route.ts'
import { handleSession, handleSettle, handleTake } from './session.ts'
import { handleStatus } from './status.ts'
import { handleAlter, handleCreate, handleList } from './topics.ts'
import { handleFindKey, handleTrace } from './trace/trace.ts'
import { handleClock, handleTransact } from './transact.ts'
import { handleChecks } from './transactions/checks.ts'
import { handleTransactionCheck, handleTransactionDecide } from './transactions/decide.ts'
import { handleTransactionList } from './transactions/list.ts'
import { handleWrite } from './write.ts'

export function apiHandlers(ownNode: OwnNode, wallMs: () => number): ApiHandler {
  const producerIds = new ProducerIds()
  const patience = new Patience(ownNode)
  const handlers: Record<Verb, (request: ApiRequest) => void> = {
    produce: (request) => handleProduce(ownNode, request, wallMs),
    next: (request) => handleNext(ownNode, request),
    ack: (request) => handleAck(ownNode, request),
    write: (request) => handleWrite(ownNode, request),
    fetch: (request) => handleFetch(ownNode, request),
    session: (request) => handleSession(ownNode, request),
    take: (request) => handleTake(ownNode, request),
    settle: (request) => handleSettle(ownNode, request),
    transact: (request) => handleTransact(ownNode, request),
    clock: (request) => handleClock(ownNode, request),
    route: (request) => handleRoute(ownNode, request),
    offsets: (request) => handleOffsets(ownNode, request),
    create: (request) => handleCreate(ownNode, request),
    alter: (request) => handleAlter(ownNode, request),
    delete: (request) => handleDelete(ownNode, request),
    list: (request) => handleList(ownNode, request),
    describe: (request) => handleDescribe(ownNode, request),
    status: (request) => handleStatus(ownNode, request),
    producer: (request) => producerIds.handle(ownNode, request),
    leader: (request) => handleLeader(ownNode, request),
    checks: (request) => handleChecks(ownNode, request),
    'txn-list': (request) => handleTransactionList(ownNode, request),
    'txn-check': (request) => handleTransactionCheck(ownNode, request),
    'txn-decide': (request) => handleTransactionDecide(ownNode, request),
    join: (request) => handleJoin(ownNode, request),
    'group-list': (request) => handleGroupList(ownNode, request),
    'group-describe': (request) => handleGroupDescribe(ownNode, request),
    'group-reset': (request) => handleGroupReset(ownNode, request),
    'group-pause': (request) => handleGroupPause(ownNode, request, true),
    'group-resume': (request) => handleGroupPause(ownNode, request, false),
    'group-delete': (request) => handleGroupDelete(ownNode, request),
    'dlq-list': (request) => handleDeadLetters(ownNode, request),
    'dlq-replay': (request) => handleLettersTake(ownNode, request, 'replay'),
    'dlq-delete': (request) => handleLettersTake(ownNode, request, 'discard'),
    'group-forward': (request) => handleSelection(ownNode, request, 'forward'),
    'group-park': (request) => handleSelection(ownNode, request, 'park'),
    'park-list': (request) => handleSelection(ownNode, request, 'list'),
    'park-replay': (request) => handleSelection(ownNode, request, 'replay'),
    'park-drop': (request) => handleSelection(ownNode, request, 'drop'),
    'group-members': (request) => handleGroupMembers(ownNode, request),
    'group-inflight': (request) => handleInFlight(ownNode, request),
    degrade: (request) => handleDegrade(ownNode, request),
    diagnose: (request) => handleDiagnose(ownNode, request),
    trace: (request) => handleTrace(ownNode, request),
    'find-key': (request) => handleFindKey(ownNode, request),
    'node-add': (request) => handleNodeAdd(ownNode, request),
    'node-replace': (request) => handleNodeReplace(ownNode, request),
    'node-remove': (request) => handleNodeRemove(ownNode, request),
    move: (request) => handleMove(ownNode, request),
    rebalance: (request) => handleRebalance(ownNode, request),
    'can-stop': (request) => handleCanStop(ownNode, request),
    'node-give-up': (request) => handleGiveUp(ownNode, request),
  }
  return (request) => {
    if (isLetterTopic(request.topic ?? '')) checkLetterVerb(ownNode, request)
    else if (request.topic !== undefined && !validTopicName(request.topic)) {
      const name = JSON.stringify(request.topic)
      throw new QuorateError('QUORATE_INVALID_TOPIC', `${name}; one has ${topicNameRule}`)
    }
    if (request.group !== undefined && !validGroupName(request.group)) {
      const name = JSON.stringify(request.group)
      throw new QuorateError('QUORATE_INVALID_ARGUMENT', `group ${name}; one has ${groupNameRule}`)
    }
    patience.serve(request, handlers[request.verb])
  }
}
