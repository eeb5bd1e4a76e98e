// A program that books transfers until it is killed, as a user would write it, and posts each entry that it
// consumes. It notes what it is told in a file that all tellers append to. Started by transfers.ts.
import { randomInt } from 'node:crypto'
import { openSync, writeSync } from 'node:fs'
import { connect, QuorateError } from '@quorate/client'
import { entries, post } from './transfer-books.ts'

const [path, name, ...servers] = process.argv.slice(2)
const file = openSync(path!, 'a')
const client = await connect(servers)
const producer = client.producer()
let count = 0

async function book(): Promise<never> {
  for (;;) {
    count += 1
    const transfer = `${name}/${count}`
    const amount = randomInt(1, 10_000)
    try {
      await producer.transaction(
        (send) => {
          for (const cents of [-amount, amount])
            send(entries, { transfer, account: `a${randomInt(200)}`, cents })
        },
        { timeout: '3s' },
      )
      writeSync(file, `${transfer} applied\n`)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      writeSync(file, `${transfer} ${error.outcome}\n`)
    }
  }
}

await Promise.all([post(client), ...Array.from({ length: 8 }, book)])
