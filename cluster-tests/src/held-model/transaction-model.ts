// The model of transactions in one scenario, as model/search.ts takes it, with what it promises: all or
// nothing, nothing twice, true answers, and an end without any client.
import { type Model, ModelViolation } from '../model/search.ts'
import { Rules } from './transaction-rules.ts'
import { stepsOf } from './transaction-steps.ts'
import {
  copyOf,
  firstWorld,
  keyOf,
  type ModelTransaction,
  type TransactionScenario,
  type TransactionWorld,
} from './transaction-world.ts'

export function transactionModel(scenario: TransactionScenario): Model<TransactionWorld> {
  const rules = new Rules(scenario)
  return {
    first: firstWorld(scenario),
    copyOf,
    keyOf,
    stepsOf: (world) => stepsOf(world, rules),
    conclude: (world) => conclude(world, rules),
    undone,
  }
}

function conclude(world: TransactionWorld, rules: Rules): void {
  let commits = 0
  for (const [number, own] of world.transactions.entries()) {
    rules.forget(world, own)
    rules.speak(world, own)
    const wrong = wrongWith(world, own, rules)
    if (wrong !== undefined) throw new ModelViolation(`T${number} ${wrong}`)
    commits += own.commits
  }
  if (rules.scenario.consumes && commits !== Number(world.isSettled)) {
    const state = world.isSettled ? 'settled' : 'open'
    throw new ModelViolation(`the message is ${state}, and ${commits} have sent its output`)
  }
}

function wrongWith(
  { partitions }: TransactionWorld,
  own: ModelTransaction,
  rules: Rules,
): string | undefined {
  if (own.commits > 1) return 'is committed twice'
  if (own.commits > 0 && own.saidAborted) return 'is committed, and its client hears: aborted'
  for (const { partition, readable, batches } of own.holders) {
    if (readable > 1) return `is readable twice in P${partition}`
    if (readable > own.commits) return `is readable in P${partition} without a commit`
    if (readable === own.commits || partitions[partition]!.topic === 'gone') continue
    if (batches === 0) return `is committed, and lost in P${partition}`
    if (rules.isResolved(own)) return `resolves before it is readable in P${partition}`
  }
  return undefined
}

function undone({ transactions }: TransactionWorld): string | undefined {
  for (const [number, { holders, row }] of transactions.entries()) {
    if (holders.some(({ batches }) => batches > 0)) return `T${number} is held for ever`
    if (row === 'committed') return `T${number} is never finished`
  }
  return undefined
}
