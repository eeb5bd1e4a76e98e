// Stand-ins for the services that the examples call: they print what they were asked to do.
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import { ZodError, type ZodType } from 'zod'

export const port = Number(process.env['PORT'] ?? 8000)

export async function sendMail(to: string, text: string): Promise<void> {
  console.log(`mail to ${to}: ${text}`)
  await setTimeout(1000)
  console.log(`mail to ${to} is sent`)
}

export async function sendSms(phone: string, text: string): Promise<void> {
  console.log(`SMS to ${phone}: ${text}`)
}

export async function indexLines(lines: readonly string[]): Promise<void> {
  console.log(`lines indexed: ${lines.length}`)
}

export async function postBooking(booking: object): Promise<void> {
  console.log(`booked ${JSON.stringify(booking)}`)
}

export async function chargeCard(account: string, cents: number, order: string): Promise<string> {
  console.log(`charged ${account} ${cents} cents`)
  return `card-${order}`
}

export async function readJson<Body>(
  request: IncomingMessage,
  schema: ZodType<Body>,
): Promise<Body> {
  return schema.parse(await json(request))
}

/** Answers 400 for an invalid request, and 503 for an error that a retry may fix. */
export function refuse(response: ServerResponse, error: unknown, advice: string): void {
  if (error instanceof SyntaxError || error instanceof ZodError) {
    response.writeHead(400).end(error.message)
  } else {
    console.error(error)
    response.writeHead(503).end(advice)
  }
}

export function announce(this: Server): void {
  console.log(`listening at http://127.0.0.1:${(this.address() as AddressInfo).port}`)
}

const refunds = new Map<string, 'done' | 'cancelled'>()

/** A bank in which the first call for an id decides whether it is refunded or cancelled. */
export const bank = {
  async refund(id: string): Promise<void> {
    if (!refunds.has(id)) refunds.set(id, 'done')
    throw new Error('the connection to the bank broke')
  },
  async cancelUnlessDone(id: string): Promise<'done' | 'cancelled'> {
    if (!refunds.has(id)) refunds.set(id, 'cancelled')
    return refunds.get(id)!
  },
}
