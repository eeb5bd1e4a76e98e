// Judges the way of dead letters: only what has failed for good is moved, once; each move gives one copy in
// `$dlq.<group>`, in the order of the moves of its partition; and only a copy that is dead is replayed or
// discarded. Each call writes the change into the account and gives what is wrong. Part of group-ledger.ts.
import { offsetsOf, type Ranges } from '../../partition/cursors/offset-set.ts'
import type { GroupAccount, StoredRecord } from './group-account.ts'

export class LetterJudge {
  /** By group and partition: moved, and not seen as a copy yet. The oldest first. */
  readonly #underWay = new Map<string, string[]>()

  moved(account: GroupAccount, ranges: Ranges): string[] {
    const queue = this.#queueOf(account, account.partition)
    return [...offsetsOf(ranges)].flatMap((offset) => {
      const record = account.has(offset) ? account.at(offset) : undefined
      if (record?.closed?.as !== 'failed') {
        return `${account.nameOf(offset)} is moved, and is no dead letter there`
      }
      record.closed = { ...record.closed, as: 'moved' }
      const { key, copy } = account.storedAt(offset)
      const origin = copy ?? { partition: account.partition, offset }
      queue.push(letterText(key, { ...origin, attempts: record.attempts }))
      return []
    })
  }

  /** `account`: of the group's replays. What dies again has moved by the entry that has its copy. */
  copied(account: GroupAccount, offset: number): string[] {
    const { key, copy } = account.storedAt(offset)
    account.at(offset).closed = { as: 'dead', term: 0 }
    const from = copy!.hasDiedAgain ? account.partition : copy!.partition
    const due = this.#queueOf(account, from).shift()
    const found = letterText(key, copy!)
    if (found === due) return []
    return [`${account.nameOf(offset)} is a copy of ${found}, where ${due ?? 'none'} is due`]
  }

  taken(account: GroupAccount, kind: 'replay' | 'discard', ranges: Ranges): string[] {
    return [...offsetsOf(ranges)].flatMap((offset) => {
      const record = account.at(offset)
      if (record.closed?.as !== 'dead')
        return `${account.nameOf(offset)} is not dead at its ${kind}`
      if (kind === 'replay') delete record.closed
      else record.closed = { as: 'settled', term: 0 }
      return []
    })
  }

  missing(): string[] {
    return [...this.#underWay].flatMap(([from, [first]]) => {
      return first === undefined ? [] : `${from}: ${first} has moved, and never gets its copy`
    })
  }

  #queueOf({ rules }: GroupAccount, partition: number): string[] {
    const name = `${rules.name} ${partition}`
    if (!this.#underWay.has(name)) this.#underWay.set(name, [])
    return this.#underWay.get(name)!
  }
}

function letterText(key: string | undefined, copy: NonNullable<StoredRecord['copy']>): string {
  return `${copy.partition}@${copy.offset} (key ${key}, ${copy.attempts} attempts)`
}
