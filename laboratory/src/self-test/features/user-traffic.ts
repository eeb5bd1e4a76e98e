// Adds, rotates and removes users, and locks and unlocks the cluster, while the faults of a plan run. Meanwhile it keeps
// trying removed tokens at the NATS door of every node, and access-ledger.ts judges the results. A confirmation is most at
// risk right after it was given, so that is when this workload cuts a node's power and damages its access table.
import type { ByteNetwork } from '@quorate/client/testing'
import { tokenVerifier } from '@quorate/node/access/verifiers'
import { accessPath } from '@quorate/node/storage/folder/access-file'
import type { AccessChange } from '@quorate/protocol/private'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { dataFolder, type SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import type { PlanUsers } from '../../simulator/plan/plan-users.ts'
import { AccessLedger } from '../checkers/access-ledger.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'
import { tryToken } from '../clients/token-login.ts'
import type { Feature, FeatureContext, FeatureCounters, FeatureHooks, Phase } from './feature.ts'

/** A user whose state is known, because every change of it was answered. */
interface KnownUser {
  readonly name: string
  /** The user's tokens, oldest first. */
  readonly tokens: readonly string[]
}

const options = { deadlineMs: 8_000, repeatable: false }
/** A run makes at most this many changes and rounds of logins, however long it is. */
const changesMax = 100
const roundsMax = 200
const roundEveryMs = 125
/** The time within which all nodes of a healthy cluster must agree on the users. */
const agreeMs = 30_000

export const userFeature: Feature = (context) =>
  context.plan.users && new UserTraffic(context, context.plan.users)

class UserTraffic implements FeatureHooks {
  readonly finish: Phase = ['nodes do not agree on the users after healing', () => this.#allAgree()]
  readonly ledger = new AccessLedger()
  readonly #cluster: SimulatedCluster
  readonly #settings: PlanUsers
  /** The nodes whose data directory is lost or is an old copy, so that their confirmations no longer hold. */
  readonly #lost: ReadonlySet<string>
  /** The nodes that were told to leave. Once they have left, nobody asks them to confirm anything. */
  readonly #leaving: ReadonlySet<string>
  readonly #admin: SimulatedClient
  readonly #network: ByteNetwork
  /** The known users that have no change in flight. */
  readonly #users: KnownUser[] = []
  #names = 0
  #logins = 0
  #open = 0
  #isLockChanging = false
  #running = false

  constructor({ cluster, damages, leaving }: FeatureContext, settings: PlanUsers) {
    this.#cluster = cluster
    this.#settings = settings
    this.#lost = damages.atlas.out
    this.#leaving = leaving
    this.#admin = new SimulatedClient('admin', cluster)
    this.#network = cluster.clientNetwork(cluster.simulation.host('intruder'))
  }

  start(): void {
    const { durationMs } = this.#cluster.plan.workload
    this.#running = true
    this.#admin.connect()
    // A node that has just started knows least, and only for a few milliseconds.
    this.#cluster.nodeStarted = (node) => this.#tryRemoved(node, 0)
    this.#repeat(Math.max(this.#settings.everyMs, durationMs / changesMax), () => this.#change())
    this.#repeat(Math.max(roundEveryMs, durationMs / roundsMax), () => {
      for (const node of this.#cluster.nodes) this.#tryRemoved(node, this.#draw('age', 3))
    })
  }

  stop(): void {
    this.#running = false
  }

  counters(): FeatureCounters {
    return { users: this.ledger.tally }
  }

  /** Checks, after healing, that every node admits each valid token, and none that was removed, confirmed or not. */
  #allAgree(): boolean {
    const cluster = this.#cluster
    const untilMs = cluster.simulation.nowMs + agreeMs
    if (!cluster.waitUntil(() => this.#open === 0, agreeMs)) return false
    const { ledger } = this
    const expected = [
      ...this.#users.flatMap(({ name, tokens }) => tokens.map((token) => [token, name] as const)),
      ...ledger.removedTokens.slice(-3).map((token) => [token, ''] as const),
    ]
    while (cluster.simulation.nowMs < untilMs && !cluster.violated) {
      const nodes = cluster.nodes.filter(
        ({ name, running }) =>
          running && !cluster.away.has(name) && !this.#leaving.has(name) && !this.#lost.has(name),
      )
      let left = nodes.length * expected.length
      for (const node of nodes) {
        for (const [token, name] of expected) {
          this.#try(node, token, (user = '') => {
            if (user === name) left -= 1
          })
        }
      }
      if (cluster.waitUntil(() => left === 0, 3_000)) return true
    }
    return false
  }

  #repeat(everyMs: number, run: () => void): void {
    this.#admin.host.setTimer(() => {
      if (!this.#running) return
      run()
      this.#repeat(everyMs, run)
    }, everyMs)
  }

  #change(): void {
    if (!this.#admin.connected) return
    if (this.#settings.locks > 0 && !this.#isLockChanging) this.#changeLock()
    const [user] = this.#users.splice(this.#draw('user', 2), 1)
    if (user === undefined) {
      this.#names += 1
      this.#addToken({ name: `user-${this.#names}`, tokens: [] })
    } else if (this.#draw('removal', 2) === 0) this.#remove(user)
    else if (user.tokens.length === 1) this.#addToken(user)
    else this.#finishRotation(user)
  }

  #addToken({ name, tokens }: KnownUser): void {
    const token = this.#cluster.drawHex(16)
    const create = tokens.length === 0
    const body = { name, create, credential: tokenVerifier(token) }
    this.#ask(create ? 'added' : 'rotations begun', 'user-set', body, () =>
      this.#users.push({ name, tokens: [...tokens, token] }),
    )
  }

  #finishRotation({ name, tokens }: KnownUser): void {
    this.#ask('rotations finished', 'user-set', { name, finishRotation: true }, (unconfirmed) => {
      this.ledger.removed(tokens[0]!, unconfirmed)
      this.#users.push({ name, tokens: tokens.slice(1) })
    })
  }

  #remove({ name, tokens }: KnownUser): void {
    this.#ask('removed', 'user-remove', { name }, (unconfirmed) => {
      for (const token of tokens) this.ledger.removed(token, unconfirmed)
    })
  }

  /** Locks the cluster unless it is certainly locked. A locked cluster is unlocked only now and then. */
  #changeLock(): void {
    const locked = !this.ledger.isLocked
    if (!locked && this.#draw('unlock', 12) > 0) return
    const unlocked = locked ? undefined : this.ledger.unlocking()
    this.#isLockChanging = true
    this.#ask(
      locked ? 'locked' : 'unlocked',
      'lock',
      { locked, force: true },
      (unconfirmed) => (locked ? this.ledger.locked(unconfirmed) : unlocked?.()),
      () => {
        this.#isLockChanging = false
      },
    )
  }

  /** Sends a change. If it fails, its outcome may be unknown, so the user that it concerns is never used again. */
  #ask(
    what: string,
    verb: 'user-set' | 'user-remove' | 'lock',
    body: object,
    confirmed: (unconfirmed: readonly string[]) => void,
    ended: () => void = () => {},
  ): void {
    this.#open += 1
    this.#admin.call<AccessChange>(verb, undefined, body, options, (reply, error) => {
      this.#open -= 1
      ended()
      if (reply !== undefined) {
        this.ledger.count(what)
        if (reply.unconfirmed.length > 0) this.ledger.count('changes with unconfirmed nodes')
        confirmed([...reply.unconfirmed, ...this.#leaving])
        this.#maybeCutPower()
      } else if (/_USER|INVALID|PERMISSION|INTERNAL/.test(error?.code ?? '')) {
        this.#cluster.alarms.push(`${verb} is refused: ${error?.message}`)
      }
    })
  }

  #maybeCutPower(): void {
    const { powerCutPerMille, damagePerMille } = this.#settings
    if (!this.#running || this.#draw('power', 1_000) >= powerCutPerMille) return
    const { nodes } = this.#cluster
    const node = nodes[this.#draw('node', nodes.length)]!
    if (node.broker === undefined || node.stopping) return
    node.crash('power')
    this.ledger.count('power cuts')
    if (this.#draw('damage', 1_000) < damagePerMille) {
      const kind = (['flip', 'truncate', 'delete'] as const)[this.#draw('kind', 3)]!
      if (node.disk.damage.apply({ kind, path: accessPath(dataFolder) }) !== undefined) {
        this.ledger.count('damaged files')
      }
    }
    this.#cluster.trace('fault', { fault: 'power', nodes: [node.name], forMs: 0 })
    node.start()
  }

  /** Tries one of the latest removed tokens. Until there is one, it tries a token that nobody has. */
  #tryRemoved(node: SimulatedNode, age: number): void {
    const tokens = this.ledger.removedTokens
    if (node.running) this.#try(node, tokens.at(-1 - age) ?? tokens[0] ?? 'unknown', () => {})
  }

  #try(node: SimulatedNode, token: string, done: (user: string | undefined) => void): void {
    const { name, address } = node
    if (this.#lost.has(name)) return
    const judge = this.ledger.attempt(name, token)
    this.#logins += 1
    const judged = (user: string | undefined): void => {
      if (!this.#lost.has(name)) judge(user)
      if (user) this.ledger.count('logins admitted')
      this.#cluster.alarms.push(...this.ledger.violations.splice(0))
      done(user)
    }
    const inbox = `_INBOX.login.${this.#logins}`
    tryToken(this.#network, address, token, inbox, judged, this.#cluster.isStrict)
  }

  #draw(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`users/${purpose}`, bound)
  }
}
