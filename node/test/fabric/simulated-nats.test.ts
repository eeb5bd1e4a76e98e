// Tests the simulated NATS itself, because every simulated test of the fabric relies on its faults being real.
import { Simulation } from '@quorate/actors/testing'
import { SimulatedStreamLink } from '@quorate/laboratory/simulator/devices/simulated-fabric'
import {
  SimulatedNats,
  type SimulatedNatsOptions,
} from '@quorate/laboratory/simulator/devices/simulated-nats'
import type { SimulatedBusOptions } from '@quorate/laboratory/simulator/devices/simulated-nats-bus'
import { SimulatedNetwork } from '@quorate/laboratory/simulator/devices/simulated-network'
import { simulatedCertificate } from '@quorate/laboratory/simulator/devices/simulated-tls'
import {
  FabricAcceptor,
  FabricEndpoint,
  FabricSubjects,
  fabricLimits,
} from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const breakAfterMs = 1_000

function world(options: Partial<SimulatedNatsOptions> = {}, seed = 'nats') {
  const simulation = new Simulation(seed)
  const network = new SimulatedNetwork(simulation, simulation.random, { breakAfterMs })
  const nats = new SimulatedNats(network, options)
  const pass = (forMs: number): void => simulation.runUntil(simulation.nowMs + forMs)
  /** Starts a process that subscribes to its own name, and records what it receives and what its bus reports. */
  const process = (name: string, busOptions?: SimulatedBusOptions) => {
    const host = simulation.host(name)
    network.host(name, host)
    const bus = nats.connect(name, busOptions)
    const heard: string[] = []
    const listen = (pattern: string, queue?: string) =>
      bus.subscribe(
        pattern,
        ({ payload, isNoResponders }) =>
          heard.push(isNoResponders ? 'no responders' : decoder.decode(payload)),
        queue,
      )
    listen(name)
    bus.watch({
      up: () => heard.push('up'),
      down: () => heard.push('down'),
      denied: (action, subject) => heard.push(`denied ${action} ${subject}`),
    })
    const ask = (subject: string, ...texts: string[]): void => {
      for (const text of texts) bus.publish(subject, name, encoder.encode(text))
    }
    const crash = (what: 'process' | 'machine'): void => {
      host.crash()
      network.crash(name, what)
    }
    return { host, bus, heard, listen, ask, crash }
  }
  return { simulation, network, nats, pass, process, a: process('a'), b: process('b') }
}

const numbers = Array.from({ length: 20 }, (_, at) => String(at))

describe('the simulated NATS', () => {
  test('delivers in order to every matching subscription, and to one member of a queue group', () => {
    const { a, b, process, pass } = world()
    const members = [process('c'), process('d')]
    b.listen('jobs.*')
    for (const member of members) member.listen('jobs.>', 'workers')
    a.ask('jobs.new', ...numbers)
    pass(10)
    expect(b.heard).toEqual(numbers)
    expect(members.flatMap(({ heard }) => heard).sort()).toEqual(numbers.toSorted())
    expect(members.map(({ heard }) => heard.length)).not.toContain(0)
  })

  test('answers "no responders", unless a wildcard subscriber or a fault masks that', () => {
    const { a, b, nats, pass } = world()
    const unsubscribe = b.listen('>')
    a.ask('nobody', 'seen by the wildcard')
    pass(10)
    unsubscribe()
    const mask = nats.begin({ kind: 'masked' })
    a.ask('nobody', 'masked')
    pass(10)
    expect([a.heard, b.heard, mask.hits]).toEqual([[], ['seen by the wildcard'], 1])
    mask.end()
    a.ask('nobody', 'answered')
    pass(10)
    expect(a.heard).toEqual(['no responders'])
  })

  test('discards a message above max_payload, and reports a missing permission', () => {
    const { a, b, process, pass } = world({ payloadBytesMax: 4 })
    const denied = process('c', { denies: () => true })
    a.ask('b', 'four', 'five!')
    denied.ask('b', 'no')
    a.ask('c', 'no')
    pass(10)
    expect(b.heard).toEqual(['four'])
    expect(denied.heard).toEqual(['denied subscribe c', 'denied publish b'])
    expect(a.heard).toEqual(['no responders'])
  })

  test('loses what is in flight when a server stops, and its clients move to the next one', () => {
    const { a, b, nats, pass } = world()
    expect([nats.serversOf('a'), nats.serversOf('b')]).toEqual([[0], [1]])
    a.ask('b', 'lost')
    nats.stopServer(1)
    pass(10)
    expect(b.bus.isUp).toBe(false)
    pass(100)
    a.ask('b', 'delivered')
    pass(10)
    expect([a.heard, b.heard, nats.serversOf('b')]).toEqual([[], ['down', 'up', 'delivered'], [2]])
  })

  test('holds messages back in a frozen server, until its clients give it up', () => {
    const { a, b, nats, pass } = world()
    nats.pauseServer(1)
    a.ask('b', 'to the frozen server')
    b.ask('a', 'from the frozen server')
    pass(1_000)
    expect([a.heard, b.heard]).toEqual([[], []])
    nats.startServer(1)
    pass(10)
    nats.pauseServer(1)
    a.ask('b', 'lost')
    pass(3_000)
    expect(a.heard).toEqual(['from the frozen server'])
    expect(b.heard).toEqual(['to the frozen server', 'down', 'up'])
  })

  test('keeps messages for a paused process, and disconnects it when too many wait', () => {
    const { a, b, nats, pass } = world({ pendingBytesMax: 8 })
    for (const texts of [
      ['one', 'two'],
      ['three', 'four'],
    ]) {
      b.host.pause()
      const before = b.heard.length
      a.ask('b', ...texts)
      pass(100)
      expect(b.heard.length).toBe(before)
      b.host.resume()
      pass(100)
    }
    expect([b.heard, nats.counters.slowConsumers]).toEqual([['one', 'two', 'down', 'up'], 1])
  })

  test('notices a killed process at once, and a machine without power only later', () => {
    const { a, b, process, pass, nats } = world()
    b.crash('process')
    process('c').crash('machine')
    pass(10)
    a.ask('b', 'answered')
    a.ask('c', 'unanswered')
    pass(breakAfterMs)
    expect([a.heard, b.heard, nats.subscriptions]).toEqual([['no responders'], [], 1])
  })

  test('holds messages back during a short cut, and loses the route in a long one', () => {
    const { a, b, network, pass } = world()
    network.cut('a', 'b')
    a.ask('b', 'held')
    pass(breakAfterMs / 2)
    expect(b.heard).toEqual([])
    network.heal('a', 'b')
    pass(10)
    network.cut('a', 'b')
    a.ask('b', 'lost')
    pass(2 * breakAfterMs)
    a.ask('b', 'refused')
    network.healAll()
    a.ask('b', 'after')
    pass(10)
    expect([a.heard, b.heard]).toEqual([['no responders'], ['held', 'after']])
  })

  test('is as slow as the path between the hosts, and a reset breaks the route for a moment', () => {
    const { a, b, network, pass } = world()
    network.slow('a', 'b', 0.001)
    a.ask('b', 'slow')
    pass(3_000)
    expect(b.heard).toEqual([])
    network.heal('a', 'b')
    pass(10)
    expect(network.reset('b', 'a')).toBe(1)
    a.ask('b', 'refused')
    pass(100)
    a.ask('b', 'after')
    pass(10)
    expect([a.heard, b.heard]).toEqual([['no responders'], ['slow', 'after']])
  })

  test('hides a late subscription from the other servers only', () => {
    const { a, b, nats, process, pass } = world()
    const neighbour = process('c', { servers: [1] })
    nats.begin({ kind: 'late-interest' })
    b.listen('news')
    a.ask('news', 'too early')
    neighbour.ask('news', 'same server')
    pass(500)
    a.ask('news', 'known')
    pass(10)
    expect([a.heard, b.heard]).toEqual([['no responders'], ['same server', 'known']])
  })

  test('loses, repeats and reorders messages, in the same way for the same seed', () => {
    const run = (kind: 'lost' | 'repeated' | 'reordered', seed?: string) => {
      const { a, b, nats, pass } = world({}, seed)
      const fault = nats.begin({ kind, perMille: 500 })
      a.ask('b', ...numbers)
      pass(100)
      expect(b.heard).not.toEqual(numbers)
      return { heard: b.heard, hits: fault.hits }
    }
    const [lost, repeated, reordered] = [run('lost'), run('repeated'), run('reordered')]
    expect(lost.heard.length).toBe(numbers.length - lost.hits)
    expect(repeated.heard.length).toBe(numbers.length + repeated.hits)
    expect(reordered.heard.toSorted()).toEqual(numbers.toSorted())
    expect(run('reordered')).toEqual(reordered)
    expect(run('reordered', 'another seed')).not.toEqual(reordered)
  })

  test('carries a stream in small messages, whose ends agree on one exporter value', () => {
    const { a, b, nats, pass } = world({ payloadBytesMax: 24 })
    const shared = { subjects: new FabricSubjects(), limits: fabricLimits }
    const [near, far] = [a, b].map(
      ({ bus, host }) => new FabricEndpoint({ ...shared, bus, host, ends: `end.${host.name}` }),
    ) as [FabricEndpoint, FabricEndpoint]
    const exporters: string[] = []
    let text = ''
    const closed = (): void => {}
    const accept = (stream: ConstructorParameters<typeof SimulatedStreamLink>[1]) => {
      const link = new SimulatedStreamLink(nats, stream, 'a')
      const data = (received: Uint8Array): void => {
        if (exporters.length > 0) text += decoder.decode(received)
        else {
          const side = { certificate: simulatedCertificate, received }
          link.startTls(side, ({ exporter }) => exporters.push(exporter))
        }
      }
      return link.attach({ data, closed })
    }
    const endpoints = { control: far, bulk: far }
    new FabricAcceptor({ ...shared, bus: b.bus, subject: 'open', endpoints, accept })
    const handlers = { data: () => {}, closed }
    near.dial('open', 'client', handlers, (stream) => {
      const link = new SimulatedStreamLink(nats, stream, 'b')
      stream.handlers = link.attach(handlers)
      link.secure({}, (exporter) => {
        exporters.push(exporter())
        link.write(encoder.encode('more than fits into one message'))
      })
    })
    pass(100)
    expect([text, exporters.length]).toEqual(['more than fits into one message', 2])
    expect(exporters[0]).toBe(exporters[1])
  })
})
