// Calls two processes of server.ts as an impatient client would, and counts the rows in their database.
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { kill, openDatabase, say, scene, startService, timeMs } from '../stage/story.ts'

const database = openDatabase('charges.db')
database.exec('create table charges (account text, order_id text, cents integer, currency text)')
const chargesOf = (order: string) =>
  database.prepare('select * from charges where order_id = ?').all(order).length

const startServer = () => startService(import.meta.resolve('./server.ts'))
let services = await Promise.all(Array.from({ length: 2 }, startServer))
let calls = 0

/** The processes take turns, as behind a load balancer. */
async function post(path: string, headers: Record<string, string> = {}): Promise<string> {
  const { said: address } = services[calls++ % services.length]!
  const reply = await fetch(address + path, {
    method: 'POST',
    headers: { account: 'ada', ...headers },
  })
  return `${reply.status} ${await reply.text()}`
}

function shuffledQuery(order: string, cents = 1999): string {
  const shuffled: string[] = []
  for (const parameter of [`order=${order}`, `cents=${cents}`, 'currency=EUR']) {
    shuffled.splice(randomInt(shuffled.length + 1), 0, parameter)
  }
  return shuffled.join('&')
}

async function burst(endpoint: string, order: string): Promise<string[]> {
  const paths = Array.from({ length: 50 }, () => `${endpoint}?${shuffledQuery(order)}`)
  for (const path of [...new Set(paths)].slice(0, 2)) say(`POST ${path}`)
  const answers = new Set<string>()
  const burstMs = await timeMs(() =>
    Promise.all(paths.map(async (path) => answers.add(await post(path)))),
  )
  say(`… ${paths.length} calls in ${burstMs} ms`)
  say(`charges: ${chargesOf(order)}, different answers: ${answers.size}`)
  return [...answers]
}

scene('One order is posted 50 times at once to two processes, its parameters shuffled. No guard:')
await burst('/unguarded', 'A')

scene('The same with runOnce:')
const [receipt, ...others] = await burst('/charge', 'B')
assert.deepEqual(others, [])
say(`everybody got ${receipt}`)

scene('Both processes are killed. A new one gets the call again:')
await Promise.all(services.map(({ child }) => kill(child)))
services = [await startServer()]
const late = await post(`/charge?${shuffledQuery('B')}`)
say(late)
assert.equal(late, receipt)

scene('An Idempotency-Key belongs to one caller and one input:')
for (const [account, cents] of [
  ['ada', 500],
  ['ada', 500],
  ['ada', 900],
  ['bob', 500],
] as const) {
  const headers = { account, 'idempotency-key': 'k1' }
  const answer = await post(`/charge?${shuffledQuery('C', cents)}`, headers)
  say(`${account}, key k1, ${cents} cents: ${answer}`)
}

assert.deepEqual([chargesOf('B'), chargesOf('C')], [1, 2])
scene(`Charges for one order: ${chargesOf('A')} without a guard, ${chargesOf('B')} with runOnce.`)
await kill(services[0]!.child)
