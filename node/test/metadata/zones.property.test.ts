// Compares placement, the planner and rebalancing in clusters with zones against a search of all possibilities.
import { zoneLines } from '@quorate/cli/common/zone-lines'
import type { ClusterStatus } from '@quorate/protocol'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { sizeLevel } from '../../src/limits/level.ts'
import { limits } from '../../src/limits/limits.ts'
import { stayingNodes } from '../../src/metadata/execute-nodes.ts'
import { commandFor } from '../../src/metadata/metadata-request.ts'
import { movesInFlight, nextSteps } from '../../src/metadata/planner.ts'
import { rebalance } from '../../src/metadata/rebalance.ts'
import { Topology } from '../../src/metadata/topology.ts'
import { zoneRisks } from '../../src/metadata/zone-risks.ts'
import { isInFlight } from '../../src/replication/places.ts'
import { metadataShard } from '../../src/storage/log/log-entry.ts'
import { bytesOf, MetadataBuilder, restored } from './metadata-builder.ts'

interface Site {
  readonly zone: string | undefined
  readonly host: number
}

const site = fc.record({
  zone: fc.constantFrom('a', 'a', 'b', 'b', 'c', 'd', 'e', undefined),
  host: fc.integer({ min: 1, max: 3 }),
})
const sites = fc
  .array(site, { minLength: 4, maxLength: 7 })
  .filter((all) => all.some(({ zone }) => zone !== undefined))
const partitionCounts = fc.integer({ min: 1, max: 6 })
const replicaCounts = fc.integer({ min: 1, max: 3 })

/** Each letter is the zone of a node on a machine of its own, and a dash is a node without a zone. */
function sitesOf(letters: string): Site[] {
  return [...letters].map((letter, host) => ({ zone: letter === '-' ? undefined : letter, host }))
}

class ZonedCluster extends MetadataBuilder {
  readonly down = new Set<string>()
  readonly #sites = new Map<string, Site>()

  constructor(all: readonly Site[], { isZoned } = { isZoned: true }) {
    super(all.length)
    this.raiseTo(6)
    for (const [at, each] of all.entries()) this.#sites.set(`n${at + 1}`, each)
    for (const [nodeId, { host }] of this.#sites) {
      const addresses = { address: `host${host}:42${nodeId.slice(1)}`, httpAddress: '' }
      this.request({ kind: 'set-address', requestId: this.requestId(), nodeId, ...addresses })
    }
    if (isZoned) this.adoptZones()
  }

  adoptZones(): void {
    for (const [nodeId, { zone }] of this.#sites) this.setZone(nodeId, zone)
  }

  setZone(nodeId: string, zone?: string, incarnation = this.machine.nodeById(nodeId)!.incarnation) {
    const node = { nodeId, incarnation, ...(zone !== undefined && { zone }) }
    return this.request({ kind: 'set-zone', requestId: this.requestId(), ...node })
  }

  get sets(): string[][] {
    const partitions = this.machine.topics().flatMap((topic) => topic.partitions)
    return partitions.map(({ replicas }) => replicas.map(({ nodeId }) => nodeId))
  }

  get voters(): string[] {
    return this.machine.state.metadataPlaces.voters.map(({ nodeId }) => nodeId)
  }

  get staying(): string[] {
    return stayingNodes(this.machine.state)
  }

  /** Counts the pairs of nodes in one zone, and then those on one machine. Lower is better. */
  crowding(nodes: readonly string[]): number {
    const pairs = subsets(nodes, 2).map((pair) => pair.map((nodeId) => this.#sites.get(nodeId)!))
    const inZone = pairs.filter(
      ([one, other]) => one!.zone === other!.zone && (one!.zone || one!.host === other!.host),
    )
    return 1000 * inZone.length + inZone.filter(([one, other]) => one!.host === other!.host).length
  }

  /** Returns the best spread sets of `size` staying nodes, among those that `isAllowed` accepts. */
  bestSets(size: number, isAllowed = (_: readonly string[]) => true): string[][] {
    const all = subsets(this.staying, size).filter(isAllowed)
    const best = Math.min(...all.map((nodes) => this.crowding(nodes)))
    return all.filter((nodes) => this.crowding(nodes) === best)
  }

  /** Carries out the planner's steps until it has none. Moves finish one at a time, in an order that `turn` varies. */
  settle(turn = 0): void {
    const { state } = this.machine
    for (let round = 0; round < 300; round++) {
      const steps = nextSteps(state, (nodeId) => !this.down.has(nodeId))
      for (const step of steps) {
        expect(this.request({ ...step, requestId: this.requestId() }).reply?.error).toBeUndefined()
      }
      expect(movesInFlight(state)).toBeLessThanOrEqual(limits.movesInFlightMax)
      const moving = this.machine
        .topics()
        .flatMap(({ id: topicId, partitions }) =>
          partitions.filter(isInFlight).map(({ partition }) => ({ topicId, partition })),
        )
      if (state.metadataPlaces.removing.length > 0) this.settled(metadataShard)
      else if (moving.length > 0) this.settled(moving[(round * turn) % moving.length]!)
      else if (steps.length === 0) return
    }
    throw new Error('the planner does not come to an end')
  }

  rebalance(turn = 0): void {
    this.request({ kind: 'set-rebalancing', requestId: this.requestId(), on: true })
    this.settle(turn)
    expect(this.machine.state.rebalancing).toBe(false)
  }

  resize(name: string, replicas: number): void {
    this.request({ kind: 'alter-topic', requestId: this.requestId(), name, replicas, config: {} })
    this.settle()
  }
}

function subsets<Item>(items: readonly Item[], size: number): Item[][] {
  if (size === 0) return [[]]
  return items.flatMap((item, at) =>
    subsets(items.slice(at + 1), size - 1).map((rest) => [item, ...rest]),
  )
}

/** Sums the squares of how often each node occurs. The sum is lowest if the nodes are as even as they can be. */
function unevenness(nodes: readonly string[]): number {
  return nodes.reduce((sum, node) => sum + nodes.filter((each) => each === node).length, 0)
}

/** Returns the lowest unevenness that taking one option of each choice can give. */
function leastUnevenness(choices: readonly (readonly (readonly string[])[])[]): number {
  // The number has one decimal digit for each node, which counts its occurrences.
  let reached = new Set([0])
  for (const options of choices) {
    const steps = options.map((nodes) =>
      nodes.reduce((sum, node) => sum + 10 ** Number(node.slice(1)), 0),
    )
    reached = new Set([...reached].flatMap((counts) => steps.map((step) => counts + step)))
  }
  const squares = (counts: number): number =>
    counts === 0 ? 0 : (counts % 10) ** 2 + squares(Math.floor(counts / 10))
  return [...reached].reduce((least, counts) => Math.min(least, squares(counts)), Number.MAX_VALUE)
}

function expectBestSpreadAndBalance(cluster: ZonedCluster): void {
  const { sets } = cluster
  const best = sets.map((nodes) => cluster.bestSets(nodes.length))
  expect(sets.map((nodes) => cluster.crowding(nodes))).toEqual(
    best.map(([nodes]) => cluster.crowding(nodes!)),
  )
  expect(unevenness(sets.flat())).toBe(leastUnevenness(best))
  const leaders = sets.map((nodes) => nodes.map((nodeId) => [nodeId]))
  expect(unevenness(sets.map(([leader]) => leader!))).toBe(leastUnevenness(leaders))
}

describe('in a cluster with zones', () => {
  test('a new topic has the best spread, and the best balance that this spread allows', () => {
    fc.assert(
      fc.property(sites, partitionCounts, replicaCounts, (all, partitions, replicas) => {
        const cluster = new ZonedCluster(all)
        cluster.create('orders', partitions, replicas)
        expectBestSpreadAndBalance(cluster)
        expect(rebalance(cluster.machine.state, () => true)).toEqual({ moves: [], leaders: [] })
      }),
      { numRuns: 50 },
    )
  })

  test('rebalancing gives topics from before the zones the same, and then ends', () => {
    const shape = fc.tuple(fc.integer({ min: 1, max: 3 }), replicaCounts)
    const shapes = fc.array(shape, { minLength: 1, maxLength: 2 })
    fc.assert(
      fc.property(sites, shapes, fc.nat(5), (all, topics, turn) => {
        const cluster = new ZonedCluster(all, { isZoned: false })
        for (const [at, each] of topics.entries()) cluster.create(`t${at}`, ...each)
        cluster.adoptZones()
        cluster.rebalance(turn)
        expectBestSpreadAndBalance(cluster)
        expect(zoneRisks(cluster.machine.state)!.map(({ remedy }) => remedy)).not.toContain(
          'rebalance',
        )
      }),
      { numRuns: 50 },
    )
  })

  test('rebalancing moves a replica through a third node if the zones forbid the direct move', () => {
    const cluster = new ZonedCluster(sitesOf('abbbcd'))
    cluster.create('orders', 3, 2)
    // n1 has two replicas and n4 has none, but both partitions of n1 are in the zone of n4 already.
    const sets = [
      ['n1', 'n2'],
      ['n1', 'n3'],
      ['n5', 'n6'],
    ]
    for (const [partition, nodes] of sets.entries()) cluster.move('orders', partition, nodes)
    cluster.settle()
    cluster.rebalance()
    expectBestSpreadAndBalance(cluster)
  })

  test('rebalancing with nodes down ends, puts nothing on them, and spreads no partition worse', () => {
    fc.assert(
      fc.property(sites, fc.integer({ min: 5, max: 20 }), fc.nat(5), (all, partitions, turn) => {
        const cluster = new ZonedCluster(all, { isZoned: false })
        cluster.create('orders', partitions, 3)
        cluster.adoptZones()
        const before = cluster.sets
        const down = `n${1 + (turn % all.length)}`
        cluster.down.add(down)
        cluster.rebalance(turn)
        for (const [at, nodes] of cluster.sets.entries()) {
          expect(cluster.crowding(nodes)).toBeLessThanOrEqual(cluster.crowding(before[at]!))
          if (nodes.includes(down)) expect(before[at]).toContain(down)
        }
      }),
      { numRuns: 25 },
    )
  })

  test('partitions keep the best spread when a node leaves, or their replica count changes', () => {
    const counts = fc.integer({ min: 1, max: 5 })
    fc.assert(
      fc.property(sites, partitionCounts, counts, counts, fc.nat(6), (all, partitions, ...rest) => {
        const [first, second] = rest.map((count) => Math.min(count, all.length - 1))
        const cluster = new ZonedCluster(all)
        const expectBestSpread = () => {
          const best = cluster.crowding(cluster.bestSets(second!)[0]!)
          for (const nodes of cluster.sets)
            expect([nodes.length, cluster.crowding(nodes)]).toEqual([second, best])
        }
        cluster.create('orders', partitions, first)
        cluster.resize('orders', second!)
        expectBestSpread()
        const leaver = `n${1 + (rest[2] % all.length)}`
        expect(cluster.node('remove-node', leaver).reply).toEqual({})
        cluster.settle()
        expect(cluster.sets.flat()).not.toContain(leaver)
        expectBestSpread()
      }),
      { numRuns: 60 },
    )
  })

  test('the metadata voters get the best spread, and a node that is down does not become one', () => {
    fc.assert(
      fc.property(sites, fc.nat(9), (all, down) => {
        const cluster = new ZonedCluster(all)
        const before = cluster.voters
        cluster.down.add(`n${down}`)
        cluster.settle()
        if (cluster.voters.includes(`n${down}`)) expect(before).toContain(`n${down}`)
        cluster.down.clear()
        cluster.settle()
        const { voters } = cluster
        expect(cluster.crowding(voters)).toBe(cluster.crowding(cluster.bestSets(voters.length)[0]!))
      }),
      { numRuns: 60 },
    )
  })

  test.each([
    ['aaabbbccc', 'aabbc'],
    ['aaaabc', 'abc'],
    ['aabc', 'abc'],
    ['aaabbb', 'aaabb'],
  ])('nodes in the zones %s get metadata voters in %s', (letters, expected) => {
    const cluster = new ZonedCluster(sitesOf(letters))
    cluster.settle()
    const zones = cluster.voters.map((nodeId) => cluster.machine.nodeById(nodeId)!.zone)
    expect(zones.sort().join('')).toBe(expected)
    // A new node has no zone until it starts, and must not undo the choice.
    cluster.addNode('x')
    cluster.down.add('x')
    expect(nextSteps(cluster.machine.state, (nodeId) => nodeId !== 'x')).toEqual([])
  })

  test.each([
    ['aabbcc', 3, ['orders rebalance']],
    ['aabbcc', 1, ['orders three-replicas']],
    ['aaabc', 5, ['orders three-replicas']],
    ['aabb', 3, ['null add-zones', 'orders add-zones']],
    ['abc', 3, []],
    ['a--', 3, []],
  ])('zones %s and %i replicas on the first nodes have the risks %j', (letters, count, risks) => {
    const cluster = new ZonedCluster(sitesOf(letters), { isZoned: false })
    cluster.create('orders', 1, count)
    expect(zoneRisks(cluster.machine.state)).toBeUndefined()
    cluster.adoptZones()
    cluster.settle()
    const found = zoneRisks(cluster.machine.state)!
    expect(found.map(({ topic, remedy }) => `${topic} ${remedy}`)).toEqual(risks)
  })
})

describe('in a cluster without zones', () => {
  const onMachines = (hosts: readonly number[]): ZonedCluster =>
    new ZonedCluster(hosts.map((host) => ({ zone: undefined, host })))

  test('a new topic has the best spread over the machines, and keeps it when a node leaves', () => {
    const hosts = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 4, maxLength: 7 })
    fc.assert(
      fc.property(hosts, partitionCounts, replicaCounts, (all, partitions, replicas) => {
        const cluster = onMachines(all)
        cluster.create('orders', partitions, replicas)
        expectBestSpreadAndBalance(cluster)
        cluster.node('remove-node', 'n2')
        cluster.rebalance()
        expectBestSpreadAndBalance(cluster)
      }),
      { numRuns: 30 },
    )
  })

  test('a majority on one machine is reported, and the planner and a rebalance remove it', () => {
    const cluster = onMachines([1, 1, 1, 1, 2, 3])
    const status = (level: number = sizeLevel) => {
      const risks = zoneRisks(cluster.machine.state)
      const nodes = cluster.staying.map((node) => ({ node, up: true }))
      return { level, nodes, leaving: [], zoneRisks: risks } as unknown as ClusterStatus
    }
    cluster.create('orders', 1, 3)
    cluster.move('orders', 0, ['n1', 'n2', 'n5'])
    cluster.settle()
    expect(cluster.crowding(cluster.voters)).toBe(0)
    expect(zoneLines(status())).toEqual([
      '~ 1 shard would not survive the loss of a machine: orders/0 (machine host1); run quorate cluster rebalance while all nodes are up',
    ])
    // In the middle of an upgrade, a rebalance may be unable to help.
    expect(zoneLines(status(sizeLevel - 1))).toEqual([])
    cluster.rebalance()
    expect(zoneLines(status())).toEqual([])
  })

  test.each([
    [['a:1', 'b:1', 'c:1'], false],
    [['a:1', 'a:2', 'a:3'], false],
    [['127.0.0.1:1', '127.0.0.1:2', 'localhost:3', '[::1]:4'], false],
    [['a.example:1', 'A.example.:2', 'b:1'], true],
    [['[fd00::1]:1', '[fd00::1]:2', '[fd00::2]:1'], true],
  ])('machines matter for the addresses %j: %s', (addresses, matter) => {
    const nodes = addresses.map((address) => ({ nodeId: address, address }))
    expect(new Topology(nodes).hasDomains).toBe(matter)
  })
})

describe('the zone of a node', () => {
  test('is stored, survives a replacement of the node, and leaves no trace once it is cleared', () => {
    const cluster = new ZonedCluster(sitesOf('a--'))
    const { incarnation } = cluster.machine.nodeById('n1')!
    cluster.replaceNode('n1', 'b'.repeat(16))
    expect(cluster.setZone('n1', 'b', incarnation).reply?.error?.code).toBe('QUORATE_WRONG_NODE')
    const copy = restored(cluster.machine)
    expect(bytesOf(copy)).toBe(bytesOf(cluster.machine))
    expect(copy.nodeById('n1')!.zone).toBe('a')
    cluster.setZone('n1', undefined)
    expect(cluster.machine.nodeById('n1')).not.toHaveProperty('zone')
  })

  test('is not written to the log below its feature level', () => {
    const { machine, plan } = new MetadataBuilder(3).raiseTo(5)
    const node = { nodeId: 'n1', incarnation: plan.nodes[0]!.incarnation, zone: 'a' }
    expect(() => commandFor({ kind: 'set-zone', requestId: 'n1/1', ...node }, machine)).toThrow(
      'needs feature level 6',
    )
  })
})
