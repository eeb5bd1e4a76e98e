// The members of a fault plan's groups, and the work that their handlers do. group-traffic.ts creates and
// controls them.

import { eventClass, type SimulatedHost } from '@quorate/actors/testing'
import {
  byteLinkOpener,
  type ClientCore,
  type Link,
  type LinkOpener,
} from '@quorate/client/testing'
import { apiSubject, headerNames, nextHeaders } from '@quorate/protocol'
import type { HandlerEnd, TrackedLease } from '../../simulator/checkers/group-account.ts'
import type { ConsumerHandlers } from '../../simulator/checkers/group-rules.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { GroupWitness } from '../../simulator/cluster/group-witness.ts'
import { plainLeaseName, plainWords } from '../../simulator/cluster/lease-watch.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import {
  filterHeader,
  groupNameOf,
  type PlanGroup,
  passingValue,
} from '../../simulator/plan/plan-consumers.ts'
import { securityOf } from '../clients/client-security.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'

export interface HandlerCall {
  readonly afterMs: number
  readonly kind: 'ack' | 'fail' | 'terminal'
}

/**
 * Decides at random what the handlers of one group do: how long each call takes, how it ends, and which
 * records crash their process. Once the faults are over, all calls return immediately, so that the group can
 * finish.
 */
export class GroupWork {
  readonly name: string
  readonly group: PlanGroup
  isCalm = false
  readonly #cluster: SimulatedCluster

  constructor(cluster: SimulatedCluster, group: PlanGroup, number: number) {
    this.#cluster = cluster
    this.group = group
    this.name = groupNameOf(number)
  }

  /** The group's id, or undefined until the group is registered. */
  get groupId(): number | undefined {
    return [...this.#cluster.witness(GroupWitness).ledger.rules].find(
      ([, { name }]) => name === this.name,
    )?.[0]
  }

  draw(): HandlerCall {
    if (this.isCalm) return { afterMs: 0, kind: 'ack' }
    const { handlerMs, slowMs, slowPerMille, failPerMille, terminalPerMille } = this.group
    const afterMs =
      this.#below('slow', 1000) < slowPerMille ? slowMs : this.#below('time', handlerMs + 1)
    const end = this.#below('end', 1000)
    if (end < terminalPerMille) return { afterMs, kind: 'terminal' }
    return { afterMs, kind: end < terminalPerMille + failPerMille ? 'fail' : 'ack' }
  }

  kills(offset: number): boolean {
    const { killEvery } = this.group
    return !this.isCalm && killEvery > 0 && offset > 0 && offset % killEvery === 0
  }

  #below(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`${this.name}/${purpose}`, bound)
  }
}

type Core = ReturnType<ClientCore['consumer']>
type Call = NonNullable<ReturnType<Core['start']>>

interface Consumer extends ConsumerHandlers {
  readonly core: Core
}

const startAgainMs = 300
/** The timeout of handlers. It is low enough that the slowest handlers of generated fault plans exceed it. */
const handlerTimeoutMs = 7_000

/**
 * The consumer of one group in one simulated client, across the incarnations of its process. It
 * runs the core of the real library, and tells the group ledger when each handler starts and how it
 * ends.
 */
export class SimulatedMember {
  readonly client: SimulatedClient
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #work: GroupWork
  /** The consumers of the current process, including those that are closing. */
  readonly #consumers = new Set<Consumer>()
  #open: Consumer | undefined

  constructor(
    cluster: SimulatedCluster,
    workload: Workload,
    client: SimulatedClient,
    work: GroupWork,
  ) {
    this.#cluster = cluster
    this.#workload = workload
    this.client = client
    this.#work = work
  }

  /** Joins the group, or resumes the consumer if it has already joined. */
  join(): void {
    this.#inProcess(() => {
      this.#open ??= this.#consume()
      this.#open.core.resume()
    })
  }

  pause(): void {
    this.#inProcess(() => this.#open?.core.pause())
  }

  close(atOnce: boolean): void {
    this.#inProcess(() => {
      const core = this.#open?.core
      this.#open = undefined
      if (atOnce) core?.destroy()
      else core?.close()
    })
  }

  /** Joins again in a new process, and records the old process's handlers as aborted. */
  startAgain(): void {
    for (const consumer of this.#consumers) {
      for (const lease of consumer.running) this.#finished(lease, consumer, 'aborted')
    }
    this.#consumers.clear()
    this.#open = undefined
    this.join()
  }

  /** Calls `run` in the client's process. A paused process calls it after resuming, and a crashed one never does. */
  #inProcess(run: () => void): void {
    if (!this.client.host.crashed) this.client.host.nextTurn(run)
  }

  #consume(): Consumer {
    const { name, group } = this.#work
    const { orderBy, attempts, backoffMs, concurrency, batch, filtered } = group
    const core = this.client.core.consumer(
      {
        ...{ group: name, topic: topicName, from: 'earliest', orderBy },
        ...{ concurrency, batch, timeoutMs: handlerTimeoutMs, isLoop: false, untilEnd: false },
        retry: { attempts: attempts || 'unlimited', backoffMs: [backoffMs] },
        ...(filtered === 1 ? { filter: { [filterHeader]: passingValue } } : {}),
      },
      {
        started: () => this.#startAll(consumer),
        ready: () => this.#startAll(consumer),
        aborted: (taken) => this.#finished(this.#leaseOf(taken), consumer, 'aborted'),
        timedOut: () => {},
        ended: (error) => {
          this.#consumers.delete(consumer)
          if (error === undefined) return
          this.#cluster.alarms.push(`a consumer in ${this.client.name} ended: ${error.message}`)
        },
      },
    )
    const consumer: Consumer = { core, running: new Set(), terms: new Map() }
    this.#consumers.add(consumer)
    return consumer
  }

  #startAll(consumer: Consumer): void {
    for (let call = consumer.core.start(); call !== undefined; call = consumer.core.start()) {
      const leases = call.leases.map((taken) => this.#leaseOf(taken))
      for (const lease of leases) this.#note('started', lease)
      this.#cluster.witness(GroupWitness).ledger.started(leases, consumer)
      this.#handle(consumer, call)
    }
  }

  #handle(consumer: Consumer, call: Call): void {
    const { afterMs, kind } = this.#work.draw()
    this.client.host.setTimer(() => {
      if (call.leases.some(({ offset }) => this.#work.kills(offset))) {
        this.#die()
        return
      }
      for (const taken of call.leases) {
        this.#finished(this.#leaseOf(taken), consumer, kind === 'ack' ? 'returned' : 'threw')
        consumer.core.settle(taken, kind === 'ack' ? { kind } : { kind, error: 'as planned' })
      }
      consumer.core.finish(call)
      this.#startAll(consumer)
    }, afterMs)
  }

  #die(): void {
    const { simulation } = this.#cluster
    this.#cluster.trace('fault.killed-by-record', { client: this.client.name })
    this.#workload.crashClient(this.client)
    simulation.at(simulation.nowMs + startAgainMs, eventClass.fault, () => {
      this.#workload.startClient(this.client)
    })
  }

  #finished(lease: TrackedLease, consumer: Consumer, how: HandlerEnd): void {
    this.#note(how, lease)
    this.#cluster.witness(GroupWitness).ledger.finished(lease, consumer, how)
  }

  #leaseOf({ partition, term, token, offset }: Call['leases'][number]): TrackedLease {
    const name = { groupId: this.#work.groupId!, partition, term, token, offset }
    const lease = this.#cluster.witness(GroupWitness).ledger.leaseOf(name)
    if (lease === undefined) throw new Error(`no leader has sent ${JSON.stringify(name)}`)
    return lease
  }

  #note(what: string, { account, offset, term, token }: TrackedLease): void {
    const [client, record] = [this.client.name, account.nameOf(offset)]
    this.#cluster.simulation.note(`${client} ${record} ${what}`)
    this.#cluster.trace('call.handler', { client, what, record, term, token })
  }
}

const askAgainMs = 300
const requestTimeoutMs = 3_000
const saidMax = 3
const encoder = new TextEncoder()

/**
 * A member that speaks plain NATS. It asks any node for one record, handles it and reports the
 * outcome, and repeats the report if it gets no answer.
 */
export class PlainMember {
  readonly #cluster: SimulatedCluster
  readonly #work: GroupWork
  readonly #host: SimulatedHost
  readonly #opener: LinkOpener
  #link: Link | undefined
  #connections: number

  constructor(cluster: SimulatedCluster, work: GroupWork, number: number) {
    const name = `nats-${work.name}-${number + 1}`
    const { simulation } = cluster
    this.#cluster = cluster
    this.#work = work
    this.#connections = number
    this.#host = simulation.host(name)
    this.#opener = byteLinkOpener(
      cluster.clientNetwork(this.#host),
      this.#host,
      simulation.random,
      {
        security: securityOf(cluster, this.#host),
      },
    )
  }

  start(): void {
    this.#connect()
    this.#ask()
  }

  #connect(): void {
    const { addresses } = this.#cluster
    const again = (): void => {
      this.#link = undefined
      if (!this.#work.isCalm) this.#host.setTimer(() => this.#connect(), askAgainMs)
    }
    const opened = (link: Link): void => {
      this.#link = link
    }
    this.#connections += 1
    const address = addresses[this.#connections % addresses.length]!
    this.#opener.open(address, { opened, failed: again, closed: again })
  }

  #ask(): void {
    if (this.#work.isCalm) return
    const later = (): void => void this.#host.setTimer(() => this.#ask(), askAgainMs)
    const subject = apiSubject('next', topicName, this.#work.name)
    // Wait until the group exists, or this request would register it with the wrong settings.
    if (this.#link === undefined || this.#work.groupId === undefined) later()
    else {
      this.#link.request(subject, new Uint8Array(), requestTimeoutMs, (_failure, reply) => {
        if (reply?.headers[nextHeaders.ack] === undefined) later()
        else this.#handle(reply.headers)
      })
    }
  }

  #handle(headers: Readonly<Record<string, string>>): void {
    const { ledger } = this.#cluster.witness(GroupWitness)
    const lease = ledger.leaseOf(plainLeaseName(headers))!
    const handlers = { running: new Set([lease]), terms: new Map() }
    const { afterMs, kind } = this.#work.draw()
    ledger.started([lease], handlers)
    this.#host.setTimer(() => {
      ledger.finished(lease, handlers, kind === 'ack' ? 'returned' : 'threw')
      this.#say(headers[nextHeaders.ack]!, plainWords[kind], saidMax)
      this.#ask()
    }, afterMs)
  }

  #say(subject: string, word: string, left: number): void {
    if (left === 0) return
    const later = () => this.#host.setTimer(() => this.#say(subject, word, left - 1), askAgainMs)
    if (this.#link === undefined) later()
    this.#link?.request(subject, encoder.encode(word), requestTimeoutMs, (_failure, reply) => {
      if (reply === undefined || reply.headers[headerNames.error] !== undefined) later()
    })
  }
}
