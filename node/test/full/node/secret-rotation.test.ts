// The rotation of the cluster secret in simulated clusters, whose addresses are all beyond loopback.

import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import { simulatedCertificate } from '@quorate/laboratory/simulator/devices/simulated-tls'
import { afterEach, describe, expect, test } from 'vitest'
import { ownerLogin } from '../../../src/access/owner.ts'
import { acceptedSecretsSync } from '../../../src/storage/folder/secret.ts'
import type { Pending, TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

const rounds = ['accept', 'prove', 'forget'] as const
const [fresh, rival] = ['1f'.repeat(32), '2e'.repeat(32)]

let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
  const logs = JSON.stringify([...cluster.nodes.values()].map(({ records }) => records))
  for (const secret of [cluster.plan.secret, fresh, rival]) expect(logs).not.toContain(secret)
})

function encryptedCluster(seed: string): void {
  cluster = new TestCluster(seed, 3)
  cluster.certificate = simulatedCertificate
  for (const name of cluster.names) cluster.start(name)
  cluster.untilReady()
  cluster.pass(500)
}

const loggedIn = (name: string, secrets: readonly string[]) =>
  cluster.client(name, (...session) => ownerLogin(secrets, () => name, false)(...session)!.fields)
const owner = (name: string, secret = fresh) => loggedIn(name, [cluster.plan.secret, secret])
const ask = (name: string, round: string, secret = fresh) =>
  owner(name, secret).call('secret', undefined, { round, secret })
const stored = () =>
  cluster.names.map((name) => acceptedSecretsSync(cluster.node(name).disk.syncedView(), dataFolder))
const reachesAll = (name: string) =>
  cluster
    .node(name)
    .broker!.metrics.render()
    .match(/^quorate_mesh_link_up.* 1$/gm)?.length === 6
const count = (event: string) => cluster.names.flatMap((name) => cluster.events(name, event)).length

/** Sends one record after the other through a node, which must forward most of them. */
class Load {
  readonly offsets: unknown[] = []
  readonly #client: TestClient
  #pending: Pending | undefined

  constructor(client: TestClient) {
    this.#client = client
  }

  turn(): void {
    if (this.#pending !== undefined && this.#pending.answer === undefined) return
    const { error, offset } = JSON.parse(this.#pending?.answer?.text ?? '{}')
    if (this.#pending !== undefined) this.offsets.push(error ?? offset)
    this.#pending = this.#client.askProduce('orders', 'v')
  }
}

function underLoad(loads: readonly Load[], forMs: number, isDone = () => false): void {
  const endMs = cluster.simulation.nowMs + forMs
  while (cluster.simulation.nowMs < endMs && !isDone()) {
    for (const load of loads) load.turn()
    cluster.pass(1)
  }
}

test('links move to TLS and then to a new secret without an election, a broken link or a refused send', () => {
  cluster = TestCluster.ready('smooth', 3)
  cluster.client('n1').create('orders')
  cluster.pass(500)
  const loads = cluster.names.map((name) => new Load(cluster.client(name)))
  const terms = () => {
    const client = cluster.client('n1')
    return [
      client.call('status', undefined).metadataTerm,
      client.call('route', 'orders').partitions,
    ]
  }
  const before = [terms(), count('mesh.link-down')]
  expect(ask('n1', 'accept').error.message).toContain('n1 is connected to n2, n3 without TLS')
  expect(stored()).toEqual(Array(3).fill([cluster.plan.secret]))

  cluster.certificate = simulatedCertificate
  underLoad(loads, 600)
  const oldLogin = loggedIn('n3', [cluster.plan.secret])
  for (const round of rounds) {
    const pending = owner('n2').askJson('secret', undefined, { round, secret: fresh })
    underLoad(loads, 2000, () => pending.answer !== undefined)
    expect(JSON.parse(pending.answer!.text)).toEqual({ nodes: 3 })
  }
  underLoad(loads, 50)

  expect(stored()).toEqual(Array(3).fill([fresh]))
  expect([terms(), count('mesh.link-down')]).toEqual(before)
  expect(
    loads.flatMap(({ offsets }) => offsets).filter((each) => typeof each !== 'number'),
  ).toEqual([])
  expect(loads.every(({ offsets }) => offsets.length > 10)).toBe(true)
  expect(oldLogin.closed).toBe(true)
})

test('a round is refused, and changes nothing, if it is out of order or a node is down', () => {
  encryptedCluster('order')
  expect(ask('n1', 'prove').error.message).toContain('n1 has not accepted the new secret')
  expect(ask('n1', 'accept')).toEqual({ nodes: 3 })
  expect(ask('n1', 'forget').error.message).toContain('n1 has not proven the new secret')
  expect(ask('n2', 'accept', rival).error.message).toContain(
    'is already rotating to another secret',
  )
  expect(ask('n1', 'prove')).toEqual({ nodes: 3 })
  cluster.stop('n3')
  cluster.pass(2000)
  expect(ask('n1', 'forget').error.message).toContain('n1 cannot reach n3')
  expect(stored()).toEqual(Array(3).fill([cluster.plan.secret, fresh]))

  // The plan of an unfinished rotation formats a replacement that its peers can reach.
  cluster.plan = { ...cluster.plan, nextSecret: fresh }
  cluster.join('node-replace', 'n3', owner('n1'))
  cluster.untilReady()
  for (const round of [...rounds, ...rounds]) expect(ask('n1', round)).toEqual({ nodes: 3 })
  expect(stored()).toEqual(Array(3).fill([fresh]))
})

test.each([0, 1, 3])(
  'of two rotations that begin %i ms apart, exactly one is carried out',
  (gapMs) => {
    encryptedCluster(`race ${gapMs}`)
    const runs = [fresh, rival].map((secret, at) => ({
      secret,
      client: owner(`n${3 - at}`, secret),
    }))
    const asked = runs.map(({ secret, client }) => {
      cluster.pass(gapMs)
      return client.askJson('secret', undefined, { round: 'accept', secret })
    })
    cluster.pass(1000)
    const winners = runs.filter((_, at) => asked[at]!.answer!.error === undefined)
    expect(winners).toHaveLength(1)
    expect(stored()).toEqual(Array(3).fill([cluster.plan.secret, winners[0]!.secret]))
  },
)

describe('crashes and power cuts between and within the rounds', () => {
  test.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12])(
    'never keep the nodes apart, and a repeated run finishes (seed %i)',
    (seed) => {
      encryptedCluster(`crashes ${seed}`)
      const { random } = cluster.simulation
      const draw = (bound: number) => random.integer('test', bound)
      cluster.client('n1').create('orders')
      const acknowledged = new Set<unknown>()
      for (const [at, round] of rounds.entries()) {
        for (let attempt = 0; attempt < 2; attempt++) {
          const load = new Load(cluster.client(`n${1 + draw(3)}`))
          const pending = owner(`n${1 + draw(3)}`).askJson('secret', undefined, {
            round,
            secret: fresh,
          })
          // Strike a moment after a random number of nodes have stored the round.
          const strikeAt = count('secret.rotating') + draw(4)
          underLoad(
            [load],
            500,
            () => pending.answer !== undefined || count('secret.rotating') >= strikeAt,
          )
          underLoad([load], draw(12))
          const struck = cluster.names.filter(() => draw(3) > 0)
          for (const name of struck) cluster.crash(name, draw(2) === 0 ? 'power' : 'kill')
          for (const name of struck) cluster.start(name)
          cluster.until('all nodes are connected', () =>
            cluster.names.every((name) => cluster.isReady(name) && reachesAll(name)),
          )
          for (const offset of load.offsets)
            if (typeof offset === 'number') acknowledged.add(offset)
        }
        for (const earlier of rounds.slice(0, at + 1))
          expect(ask('n2', earlier)).toEqual({ nodes: 3 })
      }
      for (const name of cluster.names) cluster.crash(name, 'power')
      for (const name of cluster.names) cluster.start(name)
      cluster.untilReady()
      expect(stored()).toEqual(Array(3).fill([fresh]))
      const { offset } = cluster.client('n1').produce('orders', 'last')
      expect(offset).toBeGreaterThan(Math.max(-1, ...(acknowledged as Set<number>)))
      for (const name of cluster.names)
        expect(loggedIn(name, [cluster.plan.secret]).closed).toBe(true)
    },
  )
})
