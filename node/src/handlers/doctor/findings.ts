// From what is known of a group to its diagnosis: asks every rule, and puts first what explains most. What
// stops everything comes before what holds up some records; that comes before a lack of handlers only if it
// holds up more of the backlog. Pure. Previous stop: facts.ts.
import type { Diagnosis, Finding } from '@quorate/protocol'
import { manyAreStuck, poisonMessage, stuckHandler, windowFull } from './blocks.ts'
import { capacityFindings, flowing, scaleOf } from './capacity.ts'
import { evidenceOf, type Facts } from './facts.ts'
import {
  diskSlow,
  loopBlocked,
  noMember,
  paused,
  replicationSlow,
  retentionHeld,
  scheduledOnly,
} from './halts.ts'
import type { GroupFacts } from './remedies.ts'
import { finding } from './verdicts.ts'

export function diagnosisOf(facts: Facts): Diagnosis {
  const { topic, group } = facts
  const ofGroup = group && { ...facts, group }
  const all = ofGroup ? findingsOf(ofGroup) : [diskSlow(facts), replicationSlow(facts)]
  const [first = scheduledOnly(facts) ?? healthy(facts), ...also] = all.flatMap(
    (each) => each ?? [],
  )
  const scale = ofGroup && scaleOf(ofGroup)
  return {
    topic: topic.name,
    ...(group && { group: group.name }),
    ...first,
    also,
    evidence: evidenceOf(facts),
    ...(scale && { scale }),
  }
}

function findingsOf(facts: GroupFacts): (Finding | undefined)[] {
  const { sums, leaderless, handlers, group } = facts
  const blocked = loopBlocked(facts)
  const halts = [paused(facts), blocked ? undefined : noMember(facts), blocked]
  const broker = [diskSlow(facts), replicationSlow(facts)]
  const [full, poison] = [windowFull(facts), poisonMessage(facts)]
  // What a blocked member has in hand does not move either.
  const stuck = blocked ? undefined : stuckHandler(facts)
  const blocks = sums.behindStuck > sums.behindFailing ? [stuck, poison] : [poison, stuck]
  const runs = !group.paused && handlers > 0 && leaderless.length === 0
  const isExplained = [blocked, full, ...broker].some(Boolean) || manyAreStuck(facts)
  const capacity = (runs ? capacityFindings(facts) : []).filter(
    ({ verdict }) => !isExplained || verdict !== 'too-few-members',
  )
  const heldUp = sums.failing + sums.behindFailing + sums.stuckCount + sums.behindStuck
  const takeHandlers = manyAreStuck(facts) || (sums.stuckCount > 0 && sums.stuckCount >= handlers)
  const rest =
    takeHandlers || heldUp >= flowing(facts) ? [...blocks, ...capacity] : [...capacity, ...blocks]
  return [...halts, ...broker, full, ...rest, retentionHeld(facts)]
}

function healthy({ group, sums }: Facts): Finding {
  const ofGroup = sums.lag === 0 ? 'nothing is unsettled' : 'the group keeps up'
  return finding('healthy', {
    cause: group ? ofGroup : 'no group consumes it',
    advice: 'nothing to do',
  })
}
