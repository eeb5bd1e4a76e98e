// TLS between nodes and the renewal of links, over the simulated network.

import { simulatedCertificate } from '@quorate/laboratory/simulator/devices/simulated-tls'
import { chunksOf, joinChunks } from '@quorate/protocol'
import { accessLevel } from '@quorate/protocol/private'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { MeshSelf } from '../../src/mesh/handshake.ts'
import type { NetworkLink } from '../../src/mesh/network.ts'
import { secretsOf } from './entries.ts'
import { MeshWorld, TestNode } from './mesh-harness.ts'

const current = { levels: () => ({ level: accessLevel, folderLevel: accessLevel }) }
const [oldSecret, newSecret] = ['ab'.repeat(32), 'cd'.repeat(32)]

function nodes(seed: string, first: Partial<MeshSelf> = {}, second: Partial<MeshSelf> = {}) {
  const world = new MeshWorld(seed, ['n1', 'n2'])
  const n1 = new TestNode(world, 'n1', 11, { ...current, ...first })
  const n2 = new TestNode(world, 'n2', 22, { ...current, ...second })
  return { world, n1, n2 }
}

const encrypted = ({ mesh }: TestNode) => mesh.connections().map(({ isEncrypted }) => isEncrypted)
const failures = ({ log }: TestNode) =>
  log.flatMap(({ event, detail }) => (event === 'mesh.link-failed' ? [detail] : [])).join('\n')

/**
 * Puts a proxy on the way from n1 to n2. It rewrites n2's first INFO and passes all other bytes on. If it `terminates`
 * TLS, it runs one handshake with each node.
 */
function intercept(
  world: MeshWorld,
  n1: TestNode,
  rewrite: (info: string) => string,
  terminates = false,
): void {
  const network = world.network.host('proxy', world.simulation.host('proxy'))
  const { address, incarnation } = world.plan.get('n2')!
  const accept = (near: NetworkLink) => {
    let far: NetworkLink | undefined
    let isGreeted = false
    let stage: 'plain' | 'securing' | 'secured' = terminates ? 'plain' : 'secured'
    const fromFar = (chunk: Uint8Array): void => {
      near.write(isGreeted ? chunk : Buffer.from(rewrite(Buffer.from(chunk).toString())))
      isGreeted = true
    }
    const fromNear = (received: Uint8Array): void => {
      if (stage === 'secured') far?.write(received)
      if (stage !== 'plain') return
      stage = 'securing'
      far?.startTls?.('dial', () =>
        near.startTls?.({ certificate: simulatedCertificate, received }, () => {
          stage = 'secured'
        }),
      )
    }
    network.connect(address, { data: fromFar, closed: () => near.end() }, (link) => {
      far = link
    })
    return { data: fromNear, closed: () => far?.end() }
  }
  network.listen('proxy.test:1', accept, () => {})
  n1.mesh.setPeer('n2', { address: 'proxy.test:1', incarnation, pinned: true })
}

/** Returns two nodes, of which n2 has a certificate and is dialled through a proxy. */
function intercepted(rewrite: (info: string) => string, terminates = false) {
  const world = new MeshWorld('proxy', ['n1', 'n2'])
  const n1 = new TestNode(world, 'n1', 11, current)
  intercept(world, n1, rewrite, terminates)
  world.run(5)
  const n2 = new TestNode(world, 'n2', 22, current)
  n2.certificate = simulatedCertificate
  world.run(500)
  return { world, n1, n2 }
}

describe('a node that dials', () => {
  test('uses TLS exactly where it is offered', () => {
    const { world, n1, n2 } = nodes('offer')
    n2.certificate = simulatedCertificate
    world.run(200)
    expect([n1.peers, n2.peers]).toEqual([['up n2'], ['up n1']])
    expect(encrypted(n1)).toEqual([true, true, true])
    expect(encrypted(n2)).toEqual([false, false, false])
  })

  test('is refused if the offer of TLS is removed on the way', () => {
    const { n1 } = intercepted((info) => info.replace('tls_available', 'nothing'))
    expect(n1.mesh.connections()).toEqual([])
    expect(failures(n1)).toContain('n1 did not use the TLS that n2 offers')
  })

  test('is refused if a proxy terminates TLS', () => {
    const { n1 } = intercepted((info) => info, true)
    expect(n1.mesh.connections()).toEqual([])
    expect(failures(n1)).toContain('or a proxy between the nodes terminates TLS')
  })

  test('takes neither limits nor lines from before the handshake into TLS', () => {
    const { world, n1, n2 } = intercepted(
      (info) =>
        `${info.replace(/"max_payload":\d+/, '"max_payload":1')}-ERR 'injected'\r\nMSG a 1 9`,
    )
    expect(encrypted(n1)).toEqual([true, true, true])
    n1.mesh.send('n2', 'leaders', [chunksOf(Uint8Array.of(7))])
    world.run(20)
    expect(n2.messages).toMatchObject([{ bytes: [7] }])
  })
})

test('a node that requires TLS has no link with a peer without it, and says why', () => {
  const older = { levels: () => ({ level: 1, folderLevel: 1 }) }
  const { world, n1, n2 } = nodes('strict', { ...older, requiresTls: true }, older)
  world.run(500)
  expect([n1.mesh.isLinked('n2'), n2.mesh.isLinked('n1')]).toEqual([false, false])
  expect(failures(n1)).toContain('n2 offers no TLS, which n1 requires; give n2 a certificate')
  expect(failures(n2)).toContain('n1 requires TLS, but n2 connected without it')
})

describe('renewing links', () => {
  test('loses, repeats and reorders nothing, and neither node sees the other go down', () => {
    const property = fc.property(
      fc.string(),
      fc.array(fc.nat(99), { minLength: 1 }),
      (seed, renewals) => {
        const { world, n1, n2 } = nodes(seed)
        world.run(200)
        n2.certificate = simulatedCertificate
        const answers: unknown[] = []
        let callersClosed = 0
        n2.serve = ({ caller, payload, respond }) => {
          caller.whenClosed(() => (callersClosed += 1))
          respond({ payload })
        }
        for (let step = 0; step < 100; step++) {
          if (renewals.includes(step))
            for (const { mesh } of [n1, n2]) mesh.renew(mesh.connections())
          const payload = chunksOf(Uint8Array.of(step))
          n1.mesh.send('n2', 'core', [payload])
          n1.mesh.request('n2', 'echo', undefined, payload, 1000, (error, reply) =>
            answers.push(error ?? joinChunks(reply!.payload)[0]),
          )
          world.run(0.3)
        }
        world.run(100)
        const steps = Array.from({ length: 100 }, (_, step) => step)
        expect(n2.messages.map(({ bytes }) => bytes[0])).toEqual(steps)
        expect(answers).toEqual(steps)
        expect([n1.peers, n1.core, n2.peers, n2.core].flat()).toEqual([
          'up n2',
          'up n2',
          'up n1',
          'up n1',
        ])
        expect(callersClosed).toBe(0)
        expect(encrypted(n1)).toEqual([true, true, true])
      },
    )
    fc.assert(property, { numRuns: 15 })
  })

  test('keeps the old connection, and what was held back, if the new one is refused', () => {
    let secret = oldSecret
    const secrets = { proven: () => secret, accepted: () => [oldSecret, newSecret] }
    const { world, n1, n2 } = nodes('refused', { secrets }, { secrets: secretsOf(oldSecret) })
    world.run(200)
    secret = newSecret
    n1.mesh.renew(n1.mesh.connections())
    for (let step = 0; step < 50; step++) {
      n1.mesh.send('n2', 'core', [chunksOf(Uint8Array.of(step))])
      world.run(0.3)
    }
    world.run(100)
    expect(failures(n1)).toContain('did not prove the cluster secret')
    expect(n2.messages.map(({ bytes }) => bytes[0])).toEqual([...Array(50).keys()])
    expect([n1.peers, n2.peers]).toEqual([['up n2'], ['up n1']])
  })

  test.each([
    ['keeps a link if an announcement of a higher age overtakes the answer', 0, ['up n2']],
    ['ends a link if the answer has a lower age than was known before', 1, ['up n2', 'down n2']],
  ])('%s', (_title, behind, changes) => {
    let [age, announced, isRenewing] = [5, 5, false]
    // n1 learns of a higher age as soon as n2 has put its age into an answer.
    const own = () => {
      if (!isRenewing) return age
      announced = age + 1
      return age++ - behind
    }
    const { world, n1 } = nodes(
      'overtaken',
      { ages: { own: () => 1, of: () => announced } },
      { ages: { own, of: () => 1 } },
    )
    world.run(200)
    isRenewing = true
    n1.mesh.renew(n1.mesh.connections().filter(({ channel }) => channel === 'control'))
    world.run(100)
    expect([announced > 5, n1.peers]).toEqual([true, changes])
  })

  test('leaves a working link whenever the connections break meanwhile', () => {
    for (let afterMs = 0; afterMs < 8; afterMs += 0.5) {
      const { world, n1, n2 } = nodes(`broken ${afterMs}`)
      world.run(200)
      n2.certificate = simulatedCertificate
      n1.mesh.renew(n1.mesh.connections())
      world.run(afterMs)
      world.kill(n2)
      const again = new TestNode(world, 'n2', 23, current)
      world.run(3000)
      n1.mesh.send('n2', 'core', [chunksOf(Uint8Array.of(1))])
      world.run(20)
      expect(again.messages, `after ${afterMs} ms`).toHaveLength(1)
    }
  })
})

test('a node that forgets a secret ends the links that were proven with it', () => {
  let accepted = [oldSecret, newSecret]
  const secrets = { proven: () => accepted[0]!, accepted: () => accepted }
  const { world, n1, n2 } = nodes('forget', { secrets }, { secrets: secretsOf(oldSecret) })
  world.run(200)
  expect(n1.peers).toEqual(['up n2'])
  accepted = [newSecret]
  n1.mesh.secretsChanged()
  world.run(2000)
  expect([n1.mesh.isLinked('n2'), n2.mesh.isLinked('n1')]).toEqual([false, false])
})
