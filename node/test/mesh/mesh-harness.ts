// Nodes that consist of a mesh and the smallest door that can accept peers, over the simulated
// network. The door speaks the server side of NATS as far as a mesh link needs it.
import { ActorSystem, noProbe } from '@quorate/actors'
import { type SimulatedHost, Simulation } from '@quorate/actors/testing'
import { SimulatedNetwork } from '@quorate/laboratory/simulator/devices/simulated-network'
import { type Chunks, NatsParser, natsWriter, type QuorateError } from '@quorate/protocol'
import type { CoreRouter } from '../../src/core-messaging/router.ts'
import type { MeshEvents, MeshLogRecord, PeerRequest } from '../../src/mesh/events.ts'
import { channelsField, type MeshSelf, meshChannels } from '../../src/mesh/handshake.ts'
import type { AcceptedPeer } from '../../src/mesh/inbox.ts'
import type { MeshLimits } from '../../src/mesh/limits.ts'
import { Mesh } from '../../src/mesh/mesh.ts'
import type { Certificate, LinkHandlers, Network, NetworkLink } from '../../src/mesh/network.ts'
import { joined, type Message, secretsOf } from './entries.ts'
import { releasedNetwork } from './released-network.ts'

interface ReceivedFrame {
  readonly label: string
  readonly byteLength: number
  /** True if a real door would make the frame wait for its turn. */
  readonly isPaced: boolean
}

export const maxPayload = 1024 * 1024

export interface Received {
  readonly from: string
  readonly fromReplica: number
  readonly toReplica: number
  readonly bootId: number
  readonly message: Message
}

export class TestNode {
  readonly id: string
  readonly host: SimulatedHost
  readonly system: ActorSystem
  readonly mesh: Mesh
  readonly network: Network
  readonly raft: Received[] = []
  readonly messages: { readonly from: string; readonly kind: string; readonly bytes: number[] }[] =
    []
  /** What happened to peers, e.g. `up n2`. */
  readonly peers: string[] = []
  /** The same for core messaging. */
  readonly core: string[] = []
  /** Gets messages instead of `messages` when it is there. */
  router: CoreRouter | undefined
  strangers = 0
  certificate: Certificate | undefined
  readonly log: MeshLogRecord[] = []
  /** The frames that this node has received, oldest first. */
  readonly frames: ReceivedFrame[] = []
  /** Changes bytes of incoming frames. */
  damage: ((payload: Chunks) => Chunks) | undefined
  serve: (request: PeerRequest) => void = (request) => request.respond({ payload: request.payload })

  constructor(
    world: MeshWorld,
    id: string,
    bootId: number,
    overrides: Partial<MeshSelf> = {},
    isReleased = false,
  ) {
    this.id = id
    this.host = world.simulation.host(`${id}`)
    const network = world.network.host(id, this.host)
    this.network = isReleased ? releasedNetwork(network) : network
    const { random } = world.simulation
    this.system = new ActorSystem({ name: id, host: this.host, random })
    const listed = [...world.plan].filter(([other]) => other !== id)
    const peer = (other: string) => {
      const { address, incarnation } = world.plan.get(other)!
      return { address, incarnation }
    }
    this.mesh = new Mesh({
      network: this.network,
      system: this.system,
      clock: this.host,
      probe: noProbe,
      self: {
        clusterId: 'c1c1c1c1c1c1c1c1',
        secrets: secretsOf('ab'.repeat(32)),
        nodeId: id,
        session: bootId,
        levels: () => ({ level: 1, folderLevel: 1 }),
        version: '0',
        offersTls: () => this.certificate !== undefined,
        ...peer(id),
        ...overrides,
      },
      peers: new Map(listed.map(([other]) => [other, peer(other)])),
      nonce: () => hexNonce(random.integer(`${id}/nonce`, 2 ** 48)),
      limits: world.limits,
      events: this.#events(),
      tap: world.network.messages.tap(id, this.host),
    })
    this.network.listen(
      peer(id).address,
      (link) => new TestDoor(this, link, hexNonce(random.integer(`${id}/door`, 2 ** 48))).handlers,
      (error) => {
        if (error !== undefined) throw error
      },
    )
  }

  #events(): MeshEvents {
    return {
      raft: (_shard, fromReplica, toReplica, message, from, peerBootId) =>
        this.raft.push({ from, fromReplica, toReplica, bootId: peerBootId, message }),
      request: (request) => this.serve(request),
      message: (from, kind, bytes) => {
        if (kind !== 'leaders' && this.router !== undefined) this.router.receive(from, kind, bytes)
        else this.messages.push({ from, kind, bytes: joined(bytes) })
      },
      peerUp: (node) => this.peers.push(`up ${node}`),
      peerDown: (node) => this.peers.push(`down ${node}`),
      coreUp: (node, own) => {
        this.core.push(`up ${node}${own ? '' : ' over bulk'}`)
        this.router?.peerUp(node, own ? 2 : 1)
      },
      coreDown: (node) => {
        this.core.push(`down ${node}`)
        this.router?.peerDown(node)
      },
      connectionLost: (node) => this.peers.push(`lost ${node}`),
      peerSilent: () => {},
      levelNeeded: () => {},
      strangerRefused: () => {
        this.strangers += 1
      },
      log: (record) => this.log.push(record),
    }
  }
}

export interface DoorNode {
  readonly id: string
  readonly mesh: Mesh
  readonly frames: ReceivedFrame[]
  readonly damage: ((payload: Chunks) => Chunks) | undefined
  readonly certificate?: Certificate | undefined
}

export class TestDoor {
  readonly handlers: LinkHandlers
  #accepted: AcceptedPeer | undefined

  constructor(node: DoorNode, link: NetworkLink, nonce: string) {
    const channels = { [channelsField]: meshChannels }
    const info = { server_id: node.id, nonce, max_payload: maxPayload, headers: true, ...channels }
    let exporter = ''
    const offer = node.certificate === undefined ? {} : { tls_available: true }
    const fail = (text: string): void => {
      link.write(natsWriter.error(text))
      link.end()
    }
    const connect = (options: Record<string, unknown>): void => {
      const judged = node.mesh.accept(options, nonce, () => link.destroy(), exporter)
      if ('refused' in judged) {
        fail(`${judged.refused.code}: ${judged.refused.detail}`)
        return
      }
      this.#accepted = judged
      link.write(natsWriter.info({ ...info, ...judged.info }))
    }
    const parser = new NatsParser(
      'server',
      {
        connect,
        pub: ({ subject, payload }) => {
          if (subject !== `$Q.mesh.${node.id}` || this.#accepted === undefined) {
            fail('QUORATE_PERMISSION: mesh subjects need a proof')
            return
          }
          const { peerLabel, payer } = this.#accepted
          node.frames.push({
            label: peerLabel,
            byteLength: payload.byteLength,
            isPaced: payer !== undefined,
          })
          try {
            this.#accepted.frame(node.damage === undefined ? payload : node.damage(payload))
          } catch (error) {
            fail(`${(error as QuorateError).code}: damaged`)
          }
        },
        sub: () => fail('no subscriptions here'),
        unsub: () => fail('no subscriptions here'),
        ping: () => link.write(natsWriter.pong()),
        pong: () => {},
        protocolError: (_kind, text) => fail(text),
      },
      { maxPayloadBytes: maxPayload, maxControlLineBytes: 4096 },
    )
    link.write(natsWriter.info({ ...info, ...offer }))
    let isFirst = true
    this.handlers = {
      data: (received) => {
        const { certificate } = node
        const isHandshake = isFirst && received[0] === 0x16
        isFirst = false
        if (!isHandshake || certificate === undefined) parser.push(received)
        else {
          link.startTls?.({ certificate, received }, (session) => {
            exporter = session.exporter
          })
        }
      },
      closed: () => this.#accepted?.closed(),
    }
  }
}

export class MeshWorld {
  readonly simulation: Simulation
  readonly network: SimulatedNetwork
  readonly limits: Partial<MeshLimits>
  readonly plan = new Map<string, { readonly address: string; readonly incarnation: string }>()

  constructor(seed: string, nodes: readonly string[], limits: Partial<MeshLimits> = {}) {
    this.simulation = new Simulation(seed)
    this.network = new SimulatedNetwork(this.simulation, this.simulation.random)
    this.limits = limits
    for (const id of nodes) {
      this.plan.set(id, { address: `${id}.test:4222`, incarnation: `${id}`.repeat(8) })
    }
  }

  run(forMs: number): void {
    this.simulation.runUntil(this.simulation.nowMs + forMs)
  }

  kill(node: TestNode): void {
    node.host.crash()
    this.network.crash(node.id)
  }
}

/** Two nodes that are up with each other. */
export function pair(
  seed: string,
  limits: Partial<MeshLimits> = {},
): { world: MeshWorld; n1: TestNode; n2: TestNode } {
  const world = new MeshWorld(seed, ['n1', 'n2'], limits)
  const n1 = new TestNode(world, 'n1', 11)
  const n2 = new TestNode(world, 'n2', 22)
  world.run(200)
  return { world, n1, n2 }
}

function hexNonce(value: number): string {
  return value.toString(16).padStart(32, '0')
}
