// Lists the possible next steps of the transaction model. Only what nodes retry is certain to
// happen: a client may die at any step, and a deadline passes in a log only when something is
// written. transaction-rules.ts defines what the steps do.
import type { ModelStep } from '../model/search.ts'
import type { Rules } from './transaction-rules.ts'
import type { ModelTransaction, Partition, TransactionWorld } from './transaction-world.ts'

type Act = (world: TransactionWorld, own: ModelTransaction) => void
type Add = (text: string, act: Act, isCertain?: boolean) => void

const set =
  (change: Partial<ModelTransaction>): Act =>
  (_, own) =>
    Object.assign(own, change)

export function stepsOf(
  now: TransactionWorld,
  rules: Rules,
): readonly ModelStep<TransactionWorld>[] {
  const steps = now.partitions.flatMap((_, number) => stepsOfPartition(now, number, rules))
  for (const [number, transaction] of now.transactions.entries()) {
    const add: Add = (text, act, isCertain = false) => {
      const onCopy = (world: TransactionWorld): void => act(world, world.transactions[number]!)
      steps.push({ text: `T${number}: ${text}`, isCertain, act: onCopy })
    }
    if (rules.scenario.consumes && transaction.lease === 'none') {
      const isFree = !now.isSettled && now.transactions.every(({ lease }) => lease !== 'held')
      if (isFree) add('its client gets the message', set({ lease: 'held' }))
      continue
    }
    addOfClient(transaction, rules, add)
    addOfDeadline(transaction, rules, add)
    addOfHolders(now, transaction, rules, add)
    if (rules.mayFinish(now, transaction)) {
      add('the home hears that all have released', set({ row: 'finished' }), true)
    }
  }
  return steps
}

function addOfClient(transaction: ModelTransaction, rules: Rules, add: Add): void {
  const { holders, lease, sentCommit, saidDrop, saidAborted } = transaction
  const areHeld = holders.every(({ saidHeld }) => saidHeld) || !rules.has('commit-after-holds')
  if (lease === 'held') add('its lease ends', set({ lease: 'lost' }))
  if (sentCommit) {
    add('the commit reaches the home', (world, own) => rules.commit(world, own))
    add('the commit reaches a deposed leader', (_, own) => rules.commitInVain(own))
    if (!saidDrop && (saidAborted || !rules.has('no-drop-after-commit'))) {
      add('the client sends drops', set({ saidDrop: true }))
    }
  } else if (!saidAborted) {
    if (areHeld) add('the client sends the commit', set({ sentCommit: true }))
    add('the client gives up, and sends drops', set({ saidDrop: true, saidAborted: true }))
  }
}

function addOfDeadline({ deadline, holders }: ModelTransaction, rules: Rules, add: Add): void {
  const isAsked = holders.some(({ batches }) => batches > 0) && rules.has('empty-entry')
  if (deadline === 'ahead')
    add('the deadline passes in the home', set({ deadline: 'past' }), isAsked)
  if (deadline === 'past') {
    add('the deadline is long past in the home', set({ deadline: 'long-past' }))
    if (!rules.has('passed-for-ever'))
      add('the clock of the home goes back', set({ deadline: 'ahead' }))
  }
  for (const [at, { partition, isLate }] of holders.entries()) {
    const pass: Act = (_, own) => Object.assign(own.holders[at]!, { isLate: true })
    if (!isLate) add(`the deadline passes in P${partition}`, pass)
  }
}

function addOfHolders(
  now: TransactionWorld,
  transaction: ModelTransaction,
  rules: Rules,
  add: Add,
): void {
  const { holders, row, saidRelease, saidDrop } = transaction
  for (const [at, { partition, batches }] of holders.entries()) {
    if (now.partitions[partition]!.topic === 'gone') continue
    add(`the hold reaches P${partition}`, (world, own) => rules.hold(world, own.holders[at]!))
    if (saidRelease) {
      const isTold = row === 'committed' && rules.has('told-again')
      add(`P${partition} hears: committed`, (_, own) => rules.release(own.holders[at]!), isTold)
    }
    if (saidDrop && batches > 0) {
      // A client's drop may be lost. Only the coordinator's own answer is certain to arrive.
      const asked = { ...transaction, saidDrop: false }
      rules.speak(now, asked)
      add(`P${partition} hears: aborted`, (_, own) => rules.drop(own.holders[at]!), asked.saidDrop)
    }
  }
}

function stepsOfPartition(
  now: TransactionWorld,
  number: number,
  rules: Rules,
): ModelStep<TransactionWorld>[] {
  const steps: ModelStep<TransactionWorld>[] = []
  const add = (text: string, change: Partial<Partition>, isCertain: boolean): void => {
    const act = (world: TransactionWorld): void =>
      void Object.assign(world.partitions[number]!, change)
    steps.push({ text: `P${number} ${text}`, isCertain, act })
  }
  const { topic } = now.partitions[number]!
  const homed = now.transactions.filter(({ shape }) => shape.home === number)
  if (!rules.scenario.deleted?.includes(number)) return steps
  const isDone = homed.every(({ row }) => row !== 'committed') || !rules.has('topic-waits')
  if (topic === 'open') add('is closed', { topic: 'closed' }, false)
  if (topic === 'closed' && isDone) add('reports that it may go', { topic: 'reported' }, true)
  if (topic === 'reported') add('is gone', { topic: 'gone' }, true)
  return steps
}
