// Runs a fault plan's clients as users with expiring logins, while an administrator changes their quotas and the issuer
// has outages. This feature sends no records of its own. The other features check that nothing is lost, repeated or left
// undelivered, and quota-ledger.ts checks what the nodes serve.

import type { NodeEnvironment } from '@quorate/node/config/node-environment'
import type { Verb } from '@quorate/protocol'
import type { AccessChange, Grant, QuotaChange, UserSetRequest } from '@quorate/protocol/private'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { QuotaWitness } from '../../simulator/cluster/quota-witness.ts'
import {
  type PlanQuotas,
  readerUser,
  serviceUsers,
  shortDeliveryMs,
  usesCertificate,
} from '../../simulator/plan/plan-quotas.ts'
import { sitesOf } from '../../simulator/plan/probe-table.ts'
import { checkSendFailures } from '../checkers/send-failures.ts'
import { SimulatedKafkaClient } from '../clients/kafka/client.ts'
import { alterRate } from '../clients/kafka/quota-admin.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import type { Feature, FeatureContext, FeatureCounters, FeatureHooks, RunStep } from './feature.ts'

const users = [...serviceUsers, readerUser]
const grants: readonly Grant[] = [
  { right: 'produce', on: '>' },
  { right: 'consume', on: '>' },
  { right: 'group', on: '*' },
  { right: 'transactional-id', on: '*' },
]
const options = { deadlineMs: 8_000, repeatable: false }
const askAgainMs = 200
const pollMs = 100
/** After the faults, the rates stay at this multiple of the lowest one or more, so that the backlogs drain under a quota. */
const healedRates = 32
const rateMultiples = [1, 1, 2, 8]
const connectionLimits = [1, 2, 4]
const diskCaps = [1, 100_000]
/** The pauses between the issuer's outages last up to this many lifetimes of a token. */
const outagePauseTokens = 4

/** A request of the administrator. */
type Change = readonly [Verb, object]

export const quotaFeature: Feature = (context) =>
  context.plan.quotas && new QuotaRun(context, context.plan.quotas)

class QuotaRun implements FeatureHooks {
  readonly witness: QuotaWitness
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #plan: PlanQuotas
  /** The administrator, which logs in with the cluster secret. */
  readonly #admin: SimulatedClient
  /** The administrator's Kafka client, if the fault plan has a Kafka door. It logs in as the reader's user. */
  readonly #kafkaAdmin: SimulatedKafkaClient | undefined
  #isLocked = false
  #isRunning = false
  /** The time from which a fault, an outage, a limit on connections or a disk cap may make a send fail. */
  #disturbedFromMs = Number.POSITIVE_INFINITY

  constructor({ cluster, workload }: FeatureContext, plan: PlanQuotas) {
    this.witness = cluster.witness(QuotaWitness)
    this.#cluster = cluster
    this.#workload = workload
    this.#plan = plan
    this.#admin = new SimulatedClient('quotas', cluster)
    const { kafka } = cluster.plan
    const stage = kafka && {
      ...{ cluster, plan: kafka, isCalm: true },
      recorder: { sending: () => () => {}, fetched: () => {} },
      count: (what: string) => this.witness.count(what),
    }
    this.#kafkaAdmin = stage && new SimulatedKafkaClient('kafka-quotas', stage, workload.reader)
    this.#admin.connect()
    this.#insist(
      [
        ...users.map((name) => ['user-set', this.#newUser(name)] as const),
        ['lock', { locked: true, force: true }],
      ],
      () => {
        this.#isLocked = true
      },
    )
  }

  nodeEnvironment(node: string, given: NodeEnvironment): Partial<NodeEnvironment> {
    return this.witness.environment(node, given)
  }

  isReadyFor(step: RunStep): boolean {
    return step !== 'topic' || this.#isLocked
  }

  start(): void {
    const { simulation, plan } = this.#cluster
    this.#isRunning = true
    this.#disturbedFromMs = simulation.nowMs + Math.min(...plan.steps.map(({ atMs }) => atMs))
    // In these plans, a send can time out without any fault or quota. A probe makes writes time out early, or a slow
    // disk can take longer than a very short delivery timeout.
    const timesOutEarly = sitesOf(plan).includes('client.write-timeout-early')
    if (timesOutEarly || plan.settings.deliveryTimeoutMs < shortDeliveryMs) this.#disturb()
    const { rate } = this.#plan
    this.#insist([['default-quota', { quota: { produceRate: rate, consumeRate: rate } }]], () =>
      this.#changeLater(),
    )
    if (this.#plan.outageMs > 0) this.#planOutage()
  }

  stop(): void {
    this.#isRunning = false
    this.witness.issuer.isDown = false
  }

  check(): readonly string[] {
    this.witness.checkConnections()
    const { history } = this.#workload
    const excusedFromMs = this.#plan.briefFaults ? Number.POSITIVE_INFINITY : this.#disturbedFromMs
    return [...this.witness.violations, ...checkSendFailures(history, excusedFromMs)]
  }

  counters(): FeatureCounters {
    const { tally, throttledUsers, issuer } = this.witness
    return {
      quotas: {
        ...tally,
        'throttled users': throttledUsers,
        'unchecked tokens': issuer.counts.unchecked,
      },
    }
  }

  #newUser(name: string): UserSetRequest {
    const credential = usesCertificate(this.#plan, name)
      ? ({ kind: 'certificate', id: name } as const)
      : ({ kind: 'oidc', claim: 'sub', value: name } as const)
    const rights =
      name === readerUser
        ? ({ role: 'admin' } as const)
        : ({ role: 'operator', grant: grants } as const)
    return { name, create: true, credential, ...rights }
  }

  /** Changes one limit after another until the faults end, and then sets the limits under which the cluster must finish. */
  #changeLater(): void {
    const { changeEveryMs, rate } = this.#plan
    // The checkers' time limits do not grow with the records of transactions, which can be very large.
    const healedRate = healedRates * Math.max(rate, this.#cluster.plan.held?.valueBytes ?? 0)
    const dueMs = this.#admin.host.monotonicMs() + changeEveryMs
    const poll = (): void => {
      if (!this.#isRunning) {
        const quota = {
          produceRate: healedRate,
          consumeRate: healedRate,
          maxConnections: 'unlimited',
          maxDiskBytes: 'unlimited',
        }
        for (const name of users) this.#insist([['user-set', { name, quota }]], () => {})
      } else if (this.#admin.host.monotonicMs() < dueMs) this.#admin.host.setTimer(poll, pollMs)
      else this.#change(() => this.#changeLater())
    }
    poll()
  }

  /** Changes a random limit. In a plan with Kafka clients, most rates are set through the Kafka door. */
  #change(done: () => void): void {
    const { rate, connections, diskCaps: hasDiskCaps } = this.#plan
    const rates = rateMultiples.map((multiple) => multiple * rate)
    const menus: [keyof QuotaChange, readonly number[]][] = [
      ['produceRate', rates],
      ['consumeRate', rates],
    ]
    if (connections === 1) menus.push(['maxConnections', connectionLimits])
    if (hasDiskCaps === 1) menus.push(['maxDiskBytes', diskCaps])
    const [limit, numbers] = this.#pick('limit', menus)
    const value = this.#pick('value', [...numbers, 'unlimited', 'default'] as const)
    const name = this.#pick('user', [...users, undefined])
    if (numbers !== rates && typeof value === 'number') this.#disturb()
    this.witness.count(`changes of ${limit}`)
    const quota = { [limit]: value }
    const kafka = this.#kafkaAdmin
    const isRate = limit === 'produceRate' || limit === 'consumeRate'
    if (kafka && isRate && value !== 'unlimited' && this.#draw('door', 3) > 0)
      kafka.run(alterRate(kafka, name, limit, value === 'default' ? undefined : value), done)
    else if (name === undefined) this.#insist([['default-quota', { quota }]], done)
    else this.#insist([['user-set', { name, quota }]], done)
  }

  /** Begins an outage after a random pause. Before every other one, the issuer changes its key, which the nodes then lack. */
  #planOutage(): void {
    const { issuer } = this.witness
    const { host } = this.#admin
    const { tokenMs, outageMs } = this.#plan
    const begin = (): void => {
      if (!this.#isRunning) return
      this.#disturb()
      this.witness.count('outages')
      this.#cluster.trace('fault', { fault: 'issuer-outage', nodes: [], forMs: outageMs })
      issuer.isDown = true
      host.setTimer(() => {
        issuer.isDown = false
        this.#planOutage()
      }, outageMs)
    }
    host.setTimer(
      () => {
        if (this.#draw('key', 2) === 0) issuer.rotateKey()
        host.setTimer(begin, this.#draw('key-age', tokenMs))
      },
      this.#draw('outage', outagePauseTokens * tokenMs),
    )
  }

  #disturb(): void {
    this.#disturbedFromMs = Math.min(this.#disturbedFromMs, this.#cluster.simulation.nowMs)
  }

  /** Makes the changes in their order, and repeats each until it is answered. Before the lock, all nodes must confirm it. */
  #insist([change, ...rest]: readonly Change[], done: () => void): void {
    if (change === undefined) {
      done()
      return
    }
    const [verb, body] = change
    const again = (): void =>
      void this.#admin.host.setTimer(() => this.#insist([change, ...rest], done), askAgainMs)
    if (!this.#admin.connected) {
      again()
      return
    }
    this.#admin.call<AccessChange>(verb, undefined, body, options, (reply, error) => {
      if (error?.code === 'QUORATE_USER_EXISTS') this.#insist(rest, done)
      else if (/_USER|INVALID|PERMISSION|INTERNAL/.test(error?.code ?? ''))
        this.#cluster.alarms.push(`${verb} is refused: ${error?.message}`)
      else if (reply === undefined || (verb === 'lock' && reply.unconfirmed.length > 0)) again()
      else this.#insist(rest, done)
    })
  }

  #pick<Item>(purpose: string, items: readonly Item[]): Item {
    return items[this.#draw(purpose, items.length)]!
  }

  #draw(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`quotas/${purpose}`, bound)
  }
}
