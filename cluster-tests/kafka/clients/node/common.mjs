// The arguments, input and output that the programs for Node share. ../README.md describes them.
import { createRequire } from 'node:module'
import { createInterface } from 'node:readline'

export const role = process.argv[2]
export const brokers = process.argv[3].split(',')
export const topic = process.argv[4]
export const settings = JSON.parse(process.env.SETTINGS)

/** Loads a library that is installed in a folder of .cache. */
export function library(name, folder = 'kafka-clients') {
  return createRequire(new URL(`../../../../.cache/${folder}/`, import.meta.url))(name)
}

/** Sends each line of the standard input, and prints the outcome. */
export async function sendLines(send) {
  for await (const value of createInterface({ input: process.stdin })) {
    await send(value).then(
      () => console.log(`acknowledged ${value}`),
      (error) => console.log(`failed ${value}`, error),
    )
  }
}

/** Sends each line of the standard input in a transaction. `begin` returns an object with `commit` and `abort`. */
export async function transactLines(begin, send) {
  for await (const value of createInterface({ input: process.stdin })) {
    const transaction = await begin()
    await send(transaction, value)
    await (value.startsWith('abort') ? transaction.abort() : transaction.commit())
  }
}
