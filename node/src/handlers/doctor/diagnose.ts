// `diagnose` serves `quorate doctor`. It asks all nodes for their facts about the selected groups and topics
// (node-facts.ts), and runs the rules on them (findings.ts). It changes nothing. Pages are ordered by topic id and
// group id.

import { type DiagnoseReply, type Diagnosis, type Finding, isLetterTopic } from '@quorate/protocol'
import type { AnyRequest, ApiRequest, CallResult } from '../../api/request.ts'
import { sizeLevel } from '../../limits/level.ts'
import { stayingNodes } from '../../metadata/execute-nodes.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { FullDisks } from '../../partition/intake/full-disks.ts'
import { mapInSteps, type Steps } from '../../scheduling/steps.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { unknownGroup } from '../common/group-lookup.ts'
import { reachesMetadataQuorum, trySynchronize } from '../common/metadata.ts'
import { compareRanks, firstToAsk, firstWithinInSteps, pageStart } from '../common/page.ts'
import { callAll } from '../common/peer-calls.ts'
import { seesAll, seesGroup, seesTopic, shownRefusal } from '../common/visibility.ts'
import { shownMember } from '../groups/members.ts'
import { type DiagnosisContext, type Facts, factsOf } from './facts.ts'
import { diagnosisOf } from './findings.ts'
import { limitedUsersOf } from './limited-users.ts'
import { factsMethod, type NodeFacts } from './node-facts.ts'
import { askOperators } from './refusals.ts'
import { finding } from './verdicts.ts'

type Context = Needs<
  | 'guard'
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'metadataLog'
  | 'peers'
  | 'held'
  | 'fullDisks'
  | 'shares'
>

interface Subject {
  readonly topic: TopicMetadata
  readonly group: GroupRecord | undefined
}

/**
 * How long to wait for the latest metadata. After that the node uses its own copy, because `doctor` must also work
 * without a quorum.
 */
const synchronizeMs = 300

function* handleDiagnose(context: Context, request: ApiRequest<'diagnose'>): ReplyTask<'diagnose'> {
  const body = request.body
  const after = pageStart(body, 2) ?? [0, 0]

  const read = yield* trySynchronize(context, context.host.monotonicMs() + synchronizeMs)
  const left = subjectsOf(context, request, read).filter(
    (each) => compareRanks(rankOf(each), after) > 0,
  )
  const asked = firstToAsk(left, ({ topic }) => topic)
  const subjects = asked.map(({ topic, group }) => ({ topicId: topic.id, groupId: group?.id }))
  if (asked.length === 0) return { diagnoses: [] }
  const wanted = { subjects, ...(context.cluster.level.has(sizeLevel) && { isBrief: true }) }
  const { answers, failures } = yield* callAll(context, factsMethod, wanted)
  const round = roundOf(context, request, answers, failures.length)
  const steps = replyOf(context, request, left, answers, round)
  return yield* context.shares.unhurried(request.caller, steps)
}

function roundOf(
  context: Context,
  request: AnyRequest,
  answers: readonly NodeFacts[],
  unanswered: number,
): DiagnosisContext {
  const nodes = context.cluster.nodeIds()
  const away = nodes.filter((node) => !context.cluster.isUp(node))
  const leader = context.cluster.metadataLeader().node
  const hasLeader = leader !== undefined && !away.includes(leader)
  const hasQuorum = hasLeader || reachesMetadataQuorum(context)
  return {
    nowMs: context.held.clusterTimeMs(),
    askedNode: context.cluster.self,
    unanswered,
    away,
    hasQuorum,
    hasThreeNodes: stayingNodes(context.metadata().state).length >= 3,
    fullDisks: fullDisksOf(context, answers),
    limitedUsers: limitedUsersOf(
      context,
      request,
      answers.map(({ limitedUsers }) => limitedUsers),
    ),
    metadata: context.metadata(),
    isLimited: !seesAll(context, request),
  }
}

/** Combines the gossip about full disks, which covers older nodes too, with the answers, which are more recent. */
function fullDisksOf({ cluster, fullDisks }: Context, answers: readonly NodeFacts[]): FullDisks {
  const known = new FullDisks()
  for (const node of cluster.nodeIds()) {
    if (fullDisks.isFull(node) || fullDisks.hasRoom(node)) known.told(node, fullDisks.isFull(node))
  }
  for (const { node, refusing } of answers) {
    if (refusing === 'QUORATE_DISK_FULL' || refusing === 'QUORATE_STORAGE_FAILED')
      known.told(node, true)
  }
  return known
}

/**
 * Returns the pairs of topic and group to diagnose, ordered by their ids. `name` may match a topic, a group or
 * both, and undefined selects everything. What the caller may not describe is treated as if it did not exist.
 */
function subjectsOf(
  context: Context,
  request: ApiRequest<'diagnose'>,
  read: CallResult<number>,
): Subject[] {
  const metadata = context.metadata()
  const { name } = request.body
  const topics = metadata.topics().filter((topic) => seesTopic(context, request, topic.name))
  const all: Subject[] = []
  for (const topic of topics) {
    let hasGroups = false
    for (const group of metadata.groupsOfTopic(topic.id)) {
      hasGroups = true
      const isSelected = name === undefined || name === topic.name || name === group.name
      if (isSelected && seesGroup(context, request, group.name)) all.push({ topic, group })
    }
    const isSelected = name === undefined ? !isLetterTopic(topic.name) : name === topic.name
    if (isSelected && !hasGroups) all.push({ topic, group: undefined })
  }
  // If the linearizable read failed, the local metadata may be stale and cannot prove that there is nothing to
  // diagnose.
  if (all.length === 0 && 'error' in read) throw read.error
  const isKnown =
    name === undefined ||
    topics.some((topic) => topic.name === name) ||
    (metadata.state.groups.all.has(name) && seesGroup(context, request, name))
  if (!isKnown) throw unknownGroup(context, `${name}, and no topic has this name either`)
  return all.sort((one, other) => compareRanks(rankOf(one), rankOf(other)))
}

function rankOf({ topic, group }: Subject): number[] {
  return [topic.id, group?.id ?? 0]
}

function* replyOf(
  context: Context,
  request: AnyRequest,
  left: readonly Subject[],
  answers: readonly NodeFacts[],
  round: DiagnosisContext,
): Steps<DiagnoseReply> {
  const told = left.slice(0, Math.min(...answers.map(({ facts }) => facts.length)))
  const diagnoses = yield* firstWithinInSteps(
    yield* mapInSteps(told, ({ topic, group }, at) => {
      const ofNodes = answers.map(({ facts, ...node }) => ({ ...node, here: facts[at]! }))
      const facts = factsOf(topic, group, ofNodes, round)
      return round.isLimited ? limitedDiagnosis(context, request, facts) : diagnosisOf(facts)
    }),
  )
  if (diagnoses.length === left.length) return { diagnoses }
  return { diagnoses, next: rankOf(left[diagnoses.length - 1]!).join('-') }
}

/** Returns the diagnosis for a caller without the role monitor. It names a cause in the nodes, but gives no details. */
function limitedDiagnosis(context: Context, request: AnyRequest, facts: Facts): Diagnosis {
  const members = facts.members.map((member) => shownMember(context, request, member))
  const refusal = facts.refusal && shownRefusal(context, request, facts.refusal)
  const largest = facts.largest.map(({ node, topics }) => ({
    node,
    topics: topics.filter(({ topic }) => seesTopic(context, request, topic)),
  }))
  const diagnosis = diagnosisOf({ ...facts, members, refusal, largest })
  const { commitMs: _commitMs, diskMs: _diskMs, ...evidence } = diagnosis.evidence
  return { ...diagnosis, ...limited(diagnosis), also: diagnosis.also.map(limited), evidence }
}

function limited(found: Finding): Finding {
  const { verdict } = found
  if (verdict !== 'disk-slow' && verdict !== 'replication-slow') return found
  return finding(verdict, {
    cause:
      verdict === 'disk-slow'
        ? 'the disk of a node is slow'
        : 'a partition commits slowly or has no leader',
    advice: askOperators,
  })
}

export const diagnoseModule = handlerModule({ diagnose: handleDiagnose }, [factsMethod])
