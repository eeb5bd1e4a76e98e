// Tests what plans of the kind `sim-fabric` contain, and the checker of their streams. The cluster tests run the plans.
import { describe, expect, test } from 'vitest'
import { planKinds } from '../../src/self-test/draw/plan-kinds.ts'
import { planOfSeed } from '../../src/self-test/draw/plan-of-seed.ts'
import { StreamLedger } from '../../src/simulator/checkers/stream-ledger.ts'
import { parsePlan } from '../../src/simulator/plan/plan.ts'
import { tameFabric } from '../../src/simulator/plan/plan-fabric.ts'
import { firstCursor, simpler } from '../../src/simulator/plan/plan-shrink.ts'

describe('plans of the kind sim-fabric', () => {
  const plans = Array.from({ length: 30 }, (_, at) => planOfSeed(at + 81, 'sim-fabric'))

  test('are the only ones that add a fabric, and survive being written to a file', () => {
    for (const plan of plans) expect(parsePlan(JSON.parse(JSON.stringify(plan)))).toEqual(plan)
    expect(planKinds.filter((kind) => planOfSeed(1, kind).fabric)).toEqual(['sim-fabric'])
  })

  test('have the features of all other kinds, and every fault of NATS', () => {
    const fields = new Set(plans.flatMap((plan) => Object.keys({ ...plan, ...plan.settings })))
    const faults = new Set(plans.flatMap(({ steps }) => steps.map(({ fault }) => fault)))
    expect([...fields]).toEqual(
      expect.arrayContaining(['damage', 'groups', 'held', 'combined', 'users', 'calendarSpeed']),
    )
    expect([...faults]).toEqual(
      expect.arrayContaining([
        ...['kill-nats', 'pause-nats', 'mask-no-responders', 'delay-interest'],
        ...['lose-in-nats', 'repeat-in-nats', 'reorder-in-nats'],
      ]),
    )
  })

  test('shrink towards the usual fabric, and towards none', () => {
    const plan = { ...plans[0]!, steps: [], fabric: { ...tameFabric, tls: 1 } }
    const fabrics = [...simpler(plan, firstCursor)].map((candidate) => candidate.plan.fabric)
    expect(fabrics).toContainEqual(tameFabric)
    expect(fabrics).toContain(undefined)
  })

  test('are refused with a fabric that is out of range', () => {
    const plan = { ...plans[0], fabric: { ...tameFabric, servers: 0 } }
    expect(() => parsePlan(plan)).toThrow('fabric.servers')
  })
})

describe('the ledger of streams', () => {
  function stream() {
    const ledger = new StreamLedger(4)
    const alive = new Set(['a', 'b'])
    const end = (host: string, peerSubject: string) =>
      ledger.opened({ host, subject: host, peerSubject, isAlive: () => alive.has(host) })
    return { ledger, alive, a: end('a', 'b'), b: end('b', 'a') }
  }

  test('accepts a prefix in any pieces, and reports each broken rule', () => {
    const { ledger, a, b } = stream()
    a.wrote(Uint8Array.of(1, 2))
    a.wrote(Uint8Array.of(3, 4, 5))
    b.delivered(Uint8Array.of(1, 2, 3))
    a.drained()
    expect(ledger.violations).toEqual([])
    a.wrote(Uint8Array.of(6, 7, 8))
    a.drained()
    b.delivered(Uint8Array.of(5))
    b.closed()
    b.delivered(Uint8Array.of(4))
    b.closed()
    expect(ledger.violations).toEqual([
      'a stream at a has sent 5 bytes ahead, beyond its window of 4',
      'a stream at b delivers other bytes than were written',
      'a stream at b delivers bytes after it has closed',
      'a stream at b closes twice',
    ])
  })

  test('lists the ends whose other end has closed or crashed', () => {
    const [whole, closed, crashed] = [stream(), stream(), stream()]
    closed.b.closed()
    crashed.alive.delete('a')
    const hosts = [whole, closed, crashed].map(({ ledger }) =>
      ledger.orphans.map(({ host }) => host),
    )
    expect(hosts).toEqual([[], ['a'], ['b']])
  })
})
