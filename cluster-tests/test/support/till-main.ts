// A till in a process of its own. It answers each message of its parent with one.
import { setTimeout } from 'node:timers/promises'
import { openTill, type Place, type Till } from './till.ts'

/** Kept, since a database that is collected gives up its locks. */
const tills: Till[] = []
const woken = Promise.withResolvers<void>()
let begun: Promise<number>

const tasks = {
  async open(place: Place) {
    tills.unshift(await openTill(place))
  },

  async charge(orders: string[], workMs: number) {
    const till = tills[0]!
    const after = () => setTimeout(workMs)
    const receipts = await Promise.all(orders.map((order) => till.charge(order, { after })))
    return { receipts, connections: till.connections() }
  },

  /** Answers from inside the work, which lasts until `end`. */
  begin: (order: string) =>
    new Promise<void>((resolve) => {
      begun = tills[0]!.charge(order, { after: () => Promise.all([resolve(), woken.promise]) })
    }),

  end() {
    woken.resolve()
    return begun
  },

  /** Lets so many statements of a charge reach the database, so that one kill finds a call at each step. */
  async stopAfter(place: Place, order: string, statements: number) {
    const stopped = Promise.withResolvers<'stopped'>()
    const till = await openTill(place, (statement) => {
      if (statements-- > 0) return statement()
      stopped.resolve('stopped')
      if (place.kind === 'sqlite') throw new Error('stopped')
      return new Promise(() => {}) as never
    })
    tills.push(till)
    return Promise.race([stopped.promise, till.charge(order)])
  },
}

export type Tasks = typeof tasks

process.on('disconnect', () => process.exit())
process.on('message', async ([task, ...values]: [keyof Tasks, ...unknown[]]) => {
  process.send!([await Reflect.apply(tasks[task], tasks, values)])
})
