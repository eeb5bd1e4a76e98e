// The programs that use the cluster while main.ts secures it: a producer and a consumer group on quorate's client,
// and a producer on nats.js. They never stop. A restart starts the new instance before it ends the old one, as a
// rolling deployment does.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { connect as connectNats, RequestError, TimeoutError } from '@nats-io/transport-node'
import { connect, topic } from '@quorate/client'
import { servers, until } from './site.ts'

const orders = topic<string>('orders')

type Stop = () => Promise<void>
export type Program = 'shop' | 'billing' | 'stock'

export class Programs {
  /** The errors of sends. */
  readonly failures: string[] = []
  /** While this is true, a request of nats.js may go unanswered, because that client does not send it again. */
  areNodesRestarting = false
  readonly #acknowledged = { shop: [] as string[], stock: [] as string[] }
  readonly #consumed = new Set<unknown>()
  readonly #running = new Map<Program, Stop>()
  #sent = 0

  get summary(): string {
    const acknowledged = this.#acknowledged.shop.length + this.#acknowledged.stock.length
    return `${acknowledged} of ${this.#sent} sends were acknowledged`
  }

  /** Starts or restarts a program. Without a credentials file, it does not log in. */
  async start(program: Program, credentials?: string): Promise<void> {
    const stopOld = this.#running.get(program)
    const stop = await (program === 'stock'
      ? this.#stock(credentials)
      : this.#own(program, credentials))
    this.#running.set(program, stop)
    await stopOld?.()
  }

  /** Waits until both producers have sent more, and until everything acknowledged so far has been consumed. */
  async check(): Promise<void> {
    for (const [program, values] of Object.entries(this.#acknowledged)) {
      const wanted = values.length + 5
      await until(
        `${program} has sent more`,
        () => values.length >= wanted || this.failures.length > 0,
      )
      assert.deepEqual(this.failures, [])
      const sent = [...values]
      await until(`all records of ${program} are consumed`, () =>
        sent.every((each) => this.#consumed.has(each)),
      )
    }
  }

  async stop(): Promise<void> {
    for (const stop of this.#running.values()) await stop()
    assert.deepEqual(this.failures, [])
  }

  async #own(program: Program, credentials: string | undefined): Promise<Stop> {
    const client = await connect(
      servers.join(','),
      credentials === undefined ? {} : { credentials },
    )
    if (program === 'billing') {
      await client.consume(
        orders,
        { group: 'billing' },
        ({ value }) => void this.#consumed.add(value),
      )
      return () => client.close()
    }
    const producer = client.producer()
    const send = async (value: string): Promise<boolean> => {
      await producer.send(orders, value, { key: value })
      return true
    }
    return this.#sending('shop', send, () => client.close())
  }

  async #stock(credentials: string | undefined): Promise<Stop> {
    const file =
      credentials === undefined ? undefined : JSON.parse(readFileSync(credentials, 'utf8'))
    const login = file && { user: file.user, pass: file.password, tls: { ca: file.ca } }
    const connection = await connectNats({ servers, reconnectTimeWait: 100, ...login })
    const send = async (value: string): Promise<boolean> => {
      const mayBeLost = this.areNodesRestarting
      try {
        const reply = await connection.request('$Q.1.produce.orders', JSON.stringify(value), {
          timeout: 5_000,
        })
        assert.equal(reply.json<{ error?: unknown }>().error, undefined)
        return true
      } catch (error) {
        const isLost =
          error instanceof TimeoutError ||
          (error instanceof RequestError && !error.isNoResponders())
        if (isLost && (mayBeLost || this.areNodesRestarting)) return false
        throw error
      }
    }
    return this.#sending('stock', send, () => connection.close())
  }

  /** Sends until the returned function is called. `send` resolves to true if the record was acknowledged. */
  #sending(
    program: 'shop' | 'stock',
    send: (value: string) => Promise<boolean>,
    close: Stop,
  ): Stop {
    let isStopped = false
    const sending = (async () => {
      while (!isStopped) {
        const value = `${program}-${this.#sent++}`
        try {
          if (await send(value)) this.#acknowledged[program].push(value)
        } catch (error) {
          this.failures.push(`${value}: ${inspect(error)}`)
        }
        await sleep(50)
      }
    })()
    return async () => {
      isStopped = true
      await sending
      await close()
    }
  }
}
