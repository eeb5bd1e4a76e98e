// Checks that each metadata register, such as a setting or the existence of a topic, is
// linearizable. The calls must have an order that explains all answers, in which each call takes
// effect between its invocation and its answer. A register starts as null.
// - read returns the value.
// - write sets the value to `to`.
// - compare-and-set sets it to `to` only if it is `from`. A value in the answer is the old value.
// Failed calls and unanswered reads are ignored. A call with an unknown outcome may take effect at
// any time after its invocation, or never.
//
// nonlinearizable-register names the first answer that no order explains. unchecked-register means
// that the search gave up without a result.
import type { Findings } from '../history/anomaly.ts'
import type { RegisterValue } from '../history/event.ts'
import type { HistoryFacts } from '../history/facts.ts'
import { type Interval, type Linearizability, linearizability } from '../history/linearize.ts'
import type { RegisterOperation } from '../history/operations.ts'

const stepsMax = 200_000

/** The sequential model of one register. */
const register = {
  initial: null as RegisterValue,
  step(state: RegisterValue, { call, value }: RegisterOperation): RegisterValue | undefined {
    if (call.do === 'read') return value === state ? state : undefined
    if (call.do === 'write') return call.to
    if (value === undefined) return state === call.from ? call.to : undefined
    if (value !== state) return undefined
    return value === call.from ? call.to : state
  },
}

export function checkRegisters({ operations }: HistoryFacts, findings: Findings): void {
  const byName = new Map<string, RegisterOperation[]>()
  for (const operation of operations.registers) {
    const { call, outcome } = operation
    if (outcome === 'failed' || (outcome === 'unknown' && call.do === 'read')) continue
    const calls = byName.get(call.register)
    if (calls === undefined) byName.set(call.register, [operation])
    else calls.push(operation)
  }
  for (const [name, calls] of byName) check(name, calls, findings)
}

function check(name: string, calls: readonly RegisterOperation[], findings: Findings): void {
  const verdict = upTo(calls, Infinity)
  if (verdict === 'linearizable') return
  if (verdict === 'unknown') {
    findings.add('unchecked-register', `${name}: ${calls.length} calls are too many to order`, [])
    return
  }
  const { process, call, value, index, answerIndex } = firstBad(calls)
  const what = value === undefined ? call.do : `${call.do} with the answer ${String(value)}`
  const text = `${name}: no order of the calls explains ${what} by ${process}`
  findings.add('nonlinearizable-register', text, [index, answerIndex])
}

/**
 * Finds the first answer that no order explains. Bisection works because a history that is not
 * linearizable stays so as it grows.
 */
function firstBad(calls: readonly RegisterOperation[]): RegisterOperation {
  const answered = calls
    .filter(({ outcome }) => outcome === 'acked')
    .sort((a, b) => a.answerIndex - b.answerIndex)
  let [low, high] = [0, answered.length - 1]
  while (low < high) {
    const middle = (low + high) >> 1
    if (upTo(calls, answered[middle]!.answerIndex) === 'not linearizable') high = middle
    else low = middle + 1
  }
  return answered[low]!
}

/** Checks the history up to the event `lastIndex`. Calls that are answered later count as unanswered. */
function upTo(calls: readonly RegisterOperation[], lastIndex: number): Linearizability {
  const intervals: Interval<RegisterOperation>[] = []
  for (const call of calls) {
    const { index, answerIndex, outcome } = call
    if (index > lastIndex) continue
    const isAnswered = outcome === 'acked' && answerIndex <= lastIndex
    if (!isAnswered && call.call.do === 'read') continue
    intervals.push({
      call: isAnswered ? call : { ...call, value: undefined },
      calledAt: index,
      returnedAt: isAnswered ? answerIndex : Infinity,
    })
  }
  return linearizability(intervals, register, stepsMax)
}
