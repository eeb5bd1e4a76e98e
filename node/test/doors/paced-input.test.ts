// The NATS door holds back the input of a client whose requests have used up the time for clients. It does the
// same with the frames in which a peer passes on the work of its own clients.
import { joinChunks } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { Audit } from '../../src/access/audit.ts'
import { Guard } from '../../src/access/guard.ts'
import { CurrentAccess, openTable } from '../../src/access/table.ts'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
import { MemoryDoor } from './memory-door.ts'

/** Opens a door at which every request and frame takes 4 ms. `served` lists their topics and payloads. */
function openSlowDoor() {
  let workedMs = 0
  const served: (string | undefined)[] = []
  const serve = (name: string | undefined): void => {
    workedMs += 4
    served.push(name)
  }
  const door = new MemoryDoor({
    api: ({ topic }) => serve(topic),
    acceptor: {
      accept: ({ quorate_mesh: channel }) => ({
        info: {},
        peerLabel: `n2/${channel}`,
        payer: channel === 'core' ? new ConnectedCaller('mesh', 1, 'n2') : undefined,
        frame: (payload) => serve(Buffer.from(joinChunks(payload)).toString()),
        closed: () => served.push('closed'),
      }),
    },
    access: (simulated, log) => {
      const guard = new Guard(new CurrentAccess(openTable, false), new Audit(log, simulated))
      const host = {
        monotonicMs: () => simulated.monotonicMs() + workedMs,
        nextTurn: simulated.nextTurn.bind(simulated),
      }
      return { guard, shares: new TimeShares(host) }
    },
  })
  const peer = (channel: string) => {
    const link = door.link()
    link.say(`CONNECT {"quorate_mesh":"${channel}"}\r\n`)
    link.heard()
    return link
  }
  return { door, served, peer }
}

const topics = Array.from({ length: 20 }, (_unused, at) => `t${at}`)
const requests = (names: readonly string[]): string =>
  names.map((name) => `PUB $Q.1.produce.${name} _INBOX.a 0\r\n\r\n`).join('')
const frames = (names: readonly string[]): string =>
  names.map((name) => `PUB $Q.mesh.n1 ${name.length}\r\n${name}\r\n`).join('')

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

test("a peer's core frames are served in order and a few in each turn, and its Raft frames never wait", () => {
  const { door, served, peer } = openSlowDoor()
  const [core, control] = [peer('core'), peer('control')]
  core.say(frames(topics.slice(0, 10)))
  core.say(`${frames(topics.slice(10))}PING\r\n`)
  control.say(frames(['heartbeat']))
  expect(served).toEqual([...topics.slice(0, 3), 'heartbeat'])
  expect([core.paused, control.paused, core.heard()]).toEqual([true, false, ''])
  while (served.length <= topics.length) {
    const before = served.length
    expect(core.paused).toBe(true)
    door.simulation.step()
    expect(served.length - before).toBeLessThanOrEqual(3)
  }
  door.pass(1)
  expect(served).toEqual(topics.toSpliced(3, 0, 'heartbeat'))
  expect([core.paused, core.heard()]).toEqual([false, 'PONG\r\n'])
})

test('the mesh learns that a peer has closed its connection only after the frames that were waiting', () => {
  const { door, served, peer } = openSlowDoor()
  const core = peer('core')
  core.say(frames(topics))
  core.hangUp()
  door.pass(1)
  expect(served).toEqual([...topics, 'closed'])
  expect(door.door.connections).toBe(0)
})
