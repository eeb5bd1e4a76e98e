// A program of the stock JavaScript client that plays the steps it is told and prints what it saw:
// one JSON object a line, in and out (step.ts). Its twins are under cluster-tests/stock-clients.
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import {
  connect,
  type NatsConnection,
  NoRespondersError,
  nkeyAuthenticator,
  type Status,
  type Subscription,
  TimeoutError,
} from '@nats-io/transport-node'
import type { ClientCommand, ClientEvent, ConnectionState, Requested } from './step.ts'

interface Received {
  readonly handle: Subscription
  readonly numbers: number[]
}

const connections = new Map<string, NatsConnection>()
const subscriptions = new Map<string, Received>()
const eventNames: Partial<Record<Status['type'], ClientEvent['event']>> = {
  disconnect: 'disconnected',
  reconnect: 'reconnected',
  ldm: 'lame-duck',
  error: 'error',
}

createInterface({ input: process.stdin })
  .on('line', (line) => {
    const told = JSON.parse(line) as ClientCommand
    play(told).then(
      (seen) => emit({ id: told.id, seen: seen ?? null }),
      (error: unknown) => emit({ id: told.id, error: nameOf(error) }),
    )
  })
  .on('close', () => process.exit())

function emit(object: object): void {
  process.stdout.write(`${JSON.stringify(object)}\n`)
}

async function play(told: ClientCommand): Promise<unknown> {
  if (told.do === 'connect') return await open(told)
  const connection = connections.get(told.as)!
  const subscription = subscriptions.get(told.subscription)
  switch (told.do) {
    case 'subscribe':
      return await subscribe(connection, told)
    case 'received':
      return subscription!.numbers
    case 'unsubscribe':
      return subscription!.handle.unsubscribe(told.max > 0 ? told.max : undefined)
    case 'drain-subscription':
      return await subscription!.handle.drain()
    case 'publish':
      for (const number of numbersOf(told)) {
        connection.publish(told.subject, payload(number, told.bytes))
      }
      return await connection.flush()
    case 'request':
      return await request(connection, told)
    case 'flush':
      return await connection.flush()
    case 'drain':
      return await connection.drain()
    case 'close':
      return await connection.close()
    case 'state':
      return stateOf(connection, told.as)
  }
}

/** Whether each connection is currently connected to a server. */
const connected = new Map<string, boolean>()

async function open(told: ClientCommand): Promise<string> {
  const connection = await connect({
    servers: [...told.servers],
    name: told.as,
    pedantic: told.pedantic,
    ...(told.caFile !== '' && { tls: { caFile: told.caFile } }),
    ...(told.user !== '' && { user: told.user, pass: told.password }),
    ...(told.token !== '' && { token: told.token }),
    ...(told.seedFile !== '' && { authenticator: nkeyAuthenticator(readFileSync(told.seedFile)) }),
  })
  connections.set(told.as, connection)
  connected.set(told.as, true)
  void follow(connection, told.as)
  return connection.getServer()
}

async function follow(connection: NatsConnection, as: string): Promise<void> {
  for await (const status of connection.status()) {
    if (status.type === 'disconnect') connected.set(as, false)
    if (status.type === 'reconnect') connected.set(as, true)
    const event = eventNames[status.type]
    const text = status.type === 'error' ? { text: status.error.message } : {}
    if (event !== undefined) emit({ event, as, server: connection.getServer(), ...text })
  }
  emit({ event: 'closed', as })
}

function stateOf(connection: NatsConnection, as: string): ConnectionState {
  const closed = connection.isClosed()
  return {
    connected: !closed && connected.get(as) === true,
    closed,
    server: connection.getServer(),
    version: connection.info?.version ?? '',
  }
}

async function subscribe(connection: NatsConnection, told: ClientCommand): Promise<void> {
  const numbers: number[] = []
  const handle = connection.subscribe(told.subject, {
    ...(told.queue === '' ? {} : { queue: told.queue }),
    ...(told.max === 0 ? {} : { max: told.max }),
    callback: (error, message) => {
      if (error !== null) return
      numbers.push(numberOf(message.string()))
      if (told.respond) message.respond(message.data)
    },
  })
  subscriptions.set(told.subscription, { handle, numbers })
  await connection.flush()
}

async function request(connection: NatsConnection, told: ClientCommand): Promise<Requested> {
  const numbers = numbersOf(told)
  const failed: Record<string, number> = {}
  let answered = 0
  let last = ''
  const work = async (): Promise<void> => {
    for (const number of numbers) {
      try {
        const options = { timeout: told.timeoutMs }
        const reply = await connection.request(told.subject, payload(number, told.bytes), options)
        answered += 1
        last = reply.string()
      } catch (error) {
        const name = nameOf(error)
        failed[name] = (failed[name] ?? 0) + 1
      }
    }
  }
  await Promise.all(Array.from({ length: told.parallel }, work))
  return { answered, failed, last }
}

function* numbersOf({ from, count }: ClientCommand): Generator<number> {
  for (let number = from; number < from + count; number++) yield number
}

function payload(number: number, bytes: number): string {
  return String(number).padEnd(bytes)
}

function numberOf(text: string): number {
  const number = Number(text)
  return Number.isSafeInteger(number) ? number : -1
}

function nameOf(error: unknown): string {
  const { message, cause } = error as Error
  if (error instanceof TimeoutError) return 'timeout'
  const isUnheard = error instanceof NoRespondersError || cause instanceof NoRespondersError
  return isUnheard ? 'no-responders' : message
}
