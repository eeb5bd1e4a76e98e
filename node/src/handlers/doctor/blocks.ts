// Causes that hold up some records of a group while the others may flow: a full window, a record that fails,
// a handler that does not end. Pure rules; findings.ts orders them.
import type { Finding } from '@quorate/protocol'
import { counted, roughDurationText } from '../../units.ts'
import { cutText } from '../page.ts'
import { type GroupFacts, idOf, park, placeOf } from './remedies.ts'
import { thresholds } from './thresholds.ts'
import { command, finding, option } from './verdicts.ts'

const afterwards = 'once the cause is mended, park replay gives them back'

export function windowFull(facts: GroupFacts): Finding | undefined {
  const { group, stopped, sums } = facts
  if (stopped === undefined) return undefined
  const why = stopped.why.replace(/^window-full: /, '')
  const cause = `partition ${stopped.partition} takes no new records: ${why}`
  if (sums.failing === 0) {
    const look = command('group describe', group.name, '--inflight', '--sort', 'age')
    return finding('window-full', { cause, advice: 'it goes on when these are settled', look })
  }
  return finding('window-full', {
    cause: `${cause}${lastError(facts)}`,
    advice: `if every record fails, mend the handler first; else set aside those that have, again if others follow: ${afterwards}`,
    run: [park(facts, option('--attempts', 1))],
  })
}

export function poisonMessage(facts: GroupFacts): Finding | undefined {
  const { group, worst, sums, now } = facts
  if (worst === undefined) return undefined
  const isPoison = worst.attempts >= thresholds.poisonAttempts
  // With a long backoff an outage shows in first attempts alone.
  const mostFail =
    now === null || now.failure + now.settle === 0 ? isPoison : now.failure >= now.settle
  if (sums.failing >= thresholds.outageRecords && mostFail) {
    return finding('poison-message', {
      cause: `${sums.failing} records fail, and few succeed${lastError(facts)}`,
      advice: 'this is no single bad record: mend the handler, or what it needs',
      look: command('group describe', group.name, '--members'),
    })
  }
  if (!isPoison) return undefined
  const id = idOf(facts, worst)
  const others = sums.failing > 1 ? `; ${sums.failing - 1} more fail too` : ''
  return finding('poison-message', {
    cause: `${id} has failed ${worst.attempts} times${behind(sums.behindFailing)}${others}${lastError(facts)}`,
    advice: `set aside what fails so often, and its key goes on; ${afterwards}`,
    run: [park(facts, option('--attempts', thresholds.poisonAttempts))],
  })
}

/** So many hang that others will, in their place. */
export function manyAreStuck({ sums, handlers, stuck }: GroupFacts): boolean {
  return sums.stuckCount > stuck.length || (sums.stuckCount > 1 && 2 * sums.stuckCount >= handlers)
}

export function stuckHandler(facts: GroupFacts): Finding | undefined {
  const { group, stuck, sums, members } = facts
  const [oldest] = stuck
  if (oldest === undefined) return undefined
  const ids = stuck.map((each) => idOf(facts, each))
  const member = members.find((each) => each.member === oldest.member)
  const running = member?.running?.find(({ id }) => id === ids[0])
  const aborted = member?.running?.find((each) => each.aborted)
  if (running === undefined && aborted !== undefined) {
    return finding('stuck-handler', {
      cause: `${ids[0]} waits for the handler of ${aborted.id}, which goes on although its signal is aborted`,
      advice: 'it is given up after 30 s; pass message.signal to what the handler waits for',
      look: command('group stacks', group.name),
    })
  }
  const where =
    running?.step === undefined
      ? member?.startStack && `, started${placeOf(member.startStack)}`
      : `, in step ${JSON.stringify(running.step)}${placeOf(running.stepStack)}`
  const who = `the handler of ${ids[0]}${member ? ` in ${member.process}` : ''}`
  const others = sums.stuckCount > 1 ? `; ${sums.stuckCount - 1} more hang too` : ''
  const cause = `${who} has run for ${roughDurationText(oldest.forMs)}${where ?? ''}${behind(sums.behindStuck)}${others}`
  if (facts.handlerMs === undefined) {
    const advice =
      'no member has told how long it usually takes; if it hangs, group park --id ends it'
    return finding('stuck-handler', { cause, advice, look: command('group stacks', group.name) })
  }
  if (manyAreStuck(facts)) {
    const advice =
      'mend what they all wait for, such as a pool of connections; the option timeout ends a wait'
    return finding('stuck-handler', { cause, advice, look: command('group stacks', group.name) })
  }
  return finding('stuck-handler', {
    cause,
    advice:
      'set it aside: its signal is aborted, and its key goes on within 30 s; the option timeout ends such a wait',
    run: [
      park(
        facts,
        ids.flatMap((id) => option('--id', id)),
      ),
    ],
  })
}

function behind(records: number): string {
  return records > 0 ? `, with ${counted(records, 'record')} behind` : ''
}

function lastError({ worst }: GroupFacts): string {
  return worst?.error ? `; ${cutText(worst.error.split('\n', 1)[0]!, 200)}` : ''
}
