// The NATS door holds back the input of a client whose requests have used up the time for clients.
import { expect, test } from 'vitest'
import { Audit } from '../../src/access/audit.ts'
import { Guard } from '../../src/access/guard.ts'
import { Logins } from '../../src/access/logins.ts'
import { CurrentAccess, openTable } from '../../src/access/table.ts'
import { MemoryDoor } from './memory-door.ts'

/** Opens a door at which every request takes 4 ms. `served` lists the topics of the requests. */
function openSlowDoor() {
  let workedMs = 0
  const served: (string | undefined)[] = []
  const door = new MemoryDoor({
    api: ({ topic }) => {
      workedMs += 4
      served.push(topic)
    },
    access: (simulated, log) => {
      const guard = new Guard(new CurrentAccess(openTable, false), new Audit(log, simulated))
      const host = {
        monotonicMs: () => simulated.monotonicMs() + workedMs,
        setTimer: simulated.setTimer.bind(simulated),
        nextTurn: simulated.nextTurn.bind(simulated),
      }
      return { guard, logins: new Logins({ guard, host, nonce: () => 'key' }) }
    },
  })
  return { door, served }
}

const topics = Array.from({ length: 20 }, (_unused, at) => `t${at}`)
const requests = (names: readonly string[]): string =>
  names.map((name) => `PUB $Q.1.produce.${name} _INBOX.a 0\r\n\r\n`).join('')

test("a client's backlog is served in order, and another client does not wait for it", () => {
  const { door, served } = openSlowDoor()
  const [heavy, shop] = [door.client(), door.link('127.0.0.1:50001')]
  shop.say('CONNECT {"verbose":false}\r\n')
  heavy.say(`${requests(topics)}PING\r\n`)
  shop.say(requests(['orders']))
  expect([served.length, heavy.paused, heavy.heard()]).toEqual([3, true, ''])
  door.pass(1)
  expect(served).toEqual(topics.toSpliced(4, 0, 'orders'))
  expect([heavy.paused, heavy.heard()]).toEqual([false, 'PONG\r\n'])
})

test('input that waits for its turn is served even if the client has closed the connection', () => {
  const { door, served } = openSlowDoor()
  const client = door.client()
  client.say(requests(topics))
  client.hangUp()
  door.pass(1)
  expect(served).toEqual(topics)
  expect(door.door.connections).toBe(0)
})
