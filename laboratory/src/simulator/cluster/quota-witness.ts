// Equips the nodes of a fault plan with quotas to check tokens and client certificates, and gives each of their processes
// a quota ledger. The ledger learns the limits from the node's own access table, and the requests from door-watch.ts.

import type { AccessTable } from '@quorate/node/access/table'
import type { NodeEnvironment, Witness } from '@quorate/node/config/node-environment'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import type { Network } from '@quorate/node/mesh/network'
import { QuotaLedger, type UserLimits } from '../checkers/quota-ledger.ts'
import { SimulatedIssuer } from '../devices/simulated-issuer.ts'
import { verifyingCertificate } from '../devices/simulated-tls.ts'
import type { ClusterWitness, SimulatedCluster } from './cluster.ts'
import { DoorWatch, type DoorWatchContext } from './door-watch.ts'

export class QuotaWitness implements ClusterWitness {
  readonly issuer: SimulatedIssuer
  readonly violations: string[] = []
  /** A renewal counts only if a request was served that the earlier token would not have allowed. */
  readonly tally: Record<string, number> = { renewals: 0 }
  readonly #cluster: SimulatedCluster
  /** The context of each process that any node has had, and its ledger. */
  readonly #processes: { readonly context: NodeContext; readonly ledger: QuotaLedger }[] = []
  /** The ledger of each node's latest process. */
  readonly #ledgers = new Map<string, QuotaLedger>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    this.issuer = new SimulatedIssuer(cluster.simulation)
  }

  /** The number of times that a user has been over a rate in a process of a node, by the node's own account. */
  get throttledUsers(): number {
    return this.#processes
      .flatMap(({ context }) => context.quotas.usage())
      .flatMap(({ produce, consume }) => [produce, consume])
      .filter(({ throttledMs }) => throttledMs > 0).length
  }

  count(what: string): void {
    this.tally[what] = (this.tally[what] ?? 0) + 1
  }

  of(node: string, other: Witness | undefined): Witness {
    return {
      serving: (context, handler) => {
        this.#follow(context, this.#ledgers.get(node)!)
        return other?.serving(context, handler) ?? handler
      },
      applied: (shard, entry) => other?.applied(shard, entry),
    }
  }

  /** Returns what a new process of a node needs in order to check logins, and to be watched. */
  environment(node: string, { host, network, fabric }: NodeEnvironment): Partial<NodeEnvironment> {
    const ledger = new QuotaLedger(node, host, (violation) => this.violations.push(violation))
    this.#ledgers.set(node, ledger)
    const context: DoorWatchContext = {
      ledger,
      wallMs: () => host.wallMs(),
      count: (what) => this.count(what),
    }
    const linkOf: NonNullable<typeof fabric>['linkOf'] = (stream, peer) => {
      const inner = fabric!.linkOf(stream, peer)
      const watch = new DoorWatch(context, 'nats', inner.link)
      return { link: watch.link, attach: (handlers) => inner.attach(watch.handlers(handlers)) }
    }
    return {
      tokenVerifier: this.issuer.verifier(host),
      certificate: () => verifyingCertificate,
      network: watchedNetwork(network, context, this.#cluster.node(node).kafkaAddress),
      ...(fabric && { fabric: { ...fabric, linkOf } }),
    }
  }

  checkConnections(): void {
    for (const { ledger } of this.#processes) ledger.checkConnections()
  }

  #follow(context: NodeContext, ledger: QuotaLedger): void {
    this.#processes.push({ context, ledger })
    const { current } = context.guard
    const note = (): void => {
      const { table } = current
      for (const user of table?.users.keys() ?? []) ledger.limit(user, limitsIn(table, user))
    }
    note()
    current.whenChanged(note)
  }
}

function watchedNetwork(
  network: Network,
  context: DoorWatchContext,
  kafkaAddress: string,
): Network {
  return {
    connect: (...args) => network.connect(...args),
    listen: (address, accept, done) =>
      network.listen(
        address,
        (link) => {
          const watch = new DoorWatch(context, address === kafkaAddress ? 'kafka' : 'nats', link)
          return watch.handlers(accept(watch.link))
        },
        done,
      ),
  }
}

function limitsIn(table: AccessTable | undefined, user: string): UserLimits {
  const limits = { ...table?.defaultQuota, ...table?.users.get(user)?.quota }
  const of = (limit: number | 'unlimited' | undefined): number =>
    typeof limit === 'number' ? limit : Number.POSITIVE_INFINITY
  return {
    produceRate: of(limits.produceRate),
    consumeRate: of(limits.consumeRate),
    maxConnections: of(limits.maxConnections),
  }
}
