// Decides when a node serves the requests of standard NATS clients on a fabric, and as which user. The nodes share
// these requests in a queue group. A node that cannot serve them leaves the group instead of refusing them, so that NATS
// sends them to the other nodes. plain-requests.ts serves each request.
import type { Bus, FabricHost, FabricSubjects, Unsubscribe } from '@quorate/protocol/private'
import { hasRole } from '../access/rights.ts'
import { ConnectedCaller, type Login } from '../api/caller.ts'
import { type PlainContext, PlainRequests } from './plain-requests.ts'

export interface PlainDoorOptions {
  readonly bus: Bus
  readonly subjects: FabricSubjects
  readonly host: Pick<FabricHost, 'monotonicMs' | 'setTimer'>
  readonly context: PlainContext
  /** The value of `--fabric-user`. */
  readonly user: string | undefined
  isReady(): boolean
  /** Returns true if another cluster may be receiving requests on the same subjects. */
  isContested(): boolean
}

const queueGroup = 'quorate'
const reviewMs = 100
/**
 * How long a node goes on serving after it has stopped being ready. All nodes are briefly not ready at the same time
 * when a topic is created or the metadata leader changes, and requests should then wait instead of finding nobody.
 */
const unreadyMs = 3000
const drainStepMs = 10

export class PlainDoor {
  readonly #options: PlainDoorOptions
  /** NATS does not say who has sent a request, so all requests have this caller. */
  readonly #caller = Object.assign(new ConnectedCaller('nats', 0, 'fabric'), { isShared: true })
  readonly #requests: PlainRequests
  /** It is defined while the node is in the queue group. */
  #unsubscribe: Unsubscribe | undefined
  /** The number of ended subscriptions on which requests may still arrive. */
  #draining = 0
  #lastReadyMs = Number.NEGATIVE_INFINITY
  /** Why the node has no user for these requests. It is undefined if the node has one, or needs none. */
  #userProblem: string | undefined
  #hasLeft = false

  constructor(options: PlainDoorOptions) {
    const { bus, subjects, context } = options
    this.#options = options
    this.#requests = new PlainRequests(bus, subjects, context, this.#caller)
    context.guard.current.whenChanged(() => this.#review())
    options.host.setTimer(this.#tick, reviewMs)
  }

  /** Leaves the queue group for good. The requests that NATS has already sent to this node are still served. */
  leave(): void {
    this.#hasLeft = true
    this.#serve(false)
  }

  /** Calls `done` when all requests have arrived and are answered, or after a timeout. `leave` must be called first. */
  drain(done: () => void): void {
    const { host, context } = this.#options
    // This ends each waiting `receive` with an empty reply.
    this.#caller.close()
    const untilMs = host.monotonicMs() + 2 * context.limits.dismissMs
    const step = (): void => {
      this.#requests.sends.flush()
      if (this.#draining + this.#requests.inWork > 0 && host.monotonicMs() < untilMs)
        host.setTimer(step, drainStepMs)
      else {
        this.#requests.sends.clear()
        done()
      }
    }
    step()
  }

  readonly #tick = (): void => {
    if (this.#hasLeft) return
    this.#options.host.setTimer(this.#tick, reviewMs)
    this.#review()
  }

  #review(): void {
    const { bus, host, context, isReady, isContested } = this.#options
    this.#caller.replyBytesMax = bus.payloadBytesMax
    const found = this.#findLogin()
    this.#caller.login = typeof found === 'string' ? undefined : found
    const nowMs = host.monotonicMs()
    if (isReady()) this.#lastReadyMs = nowMs
    // Until the node is ready, its access table may be out of date.
    if (this.#hasLeft || nowMs - this.#lastReadyMs >= unreadyMs) {
      this.#serve(false)
      return
    }
    const reason = context.guard.isLocked && typeof found === 'string' ? found : undefined
    if (reason !== undefined && reason !== this.#userProblem)
      context.log.warn('fabric.plain-disabled', { reason })
    this.#userProblem = reason
    this.#serve(reason === undefined && !isContested())
  }

  /** Returns the login as which requests run, or the reason why there is none. */
  #findLogin(): Login | string {
    const { user: name, context } = this.#options
    if (name === undefined)
      return 'this node requires a login, and was started without --fabric-user'
    const user = context.guard.current.table?.users.get(name)
    const credential = user?.credentials.at(-1)
    if (user === undefined) return `--fabric-user names ${name}, but there is no such user`
    if (credential === undefined) return `--fabric-user names ${name}, who has no credential`
    if (hasRole(user, 'admin')) return `--fabric-user names ${name}, who must not be an admin`
    return { user: name, credential: credential.id }
  }

  #serve(isServing: boolean): void {
    const { bus, context } = this.#options
    const unsubscribe = this.#unsubscribe
    if (isServing && unsubscribe === undefined) {
      const subject = `${this.#requests.prefix}>`
      this.#unsubscribe = bus.subscribe(subject, (each) => this.#requests.receive(each), queueGroup)
      context.log.info('fabric.plain-started', { subject, user: this.#caller.login?.user })
    } else if (!isServing && unsubscribe !== undefined) {
      this.#unsubscribe = undefined
      this.#draining += 1
      unsubscribe(() => {
        this.#draining -= 1
      })
      context.log.info('fabric.plain-stopped')
    }
  }
}
