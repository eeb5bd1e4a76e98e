// Logs in with a client certificate and with a token function, directly and over a fabric. runtimes.test.ts runs this
// file under other runtimes, so it imports only what a user's program would.
import { readFileSync } from 'node:fs'
import { connect as connectNats } from '@nats-io/transport-node'
import { type ConnectOptions, connect, topic } from '@quorate/client'

/** `settings` is JSON with the files of `tls`, the cluster's authority, and a service's request for a token. */
export async function loginCalls(address: string, fabric: string, settings: string) {
  const { certFile, keyFile, caFile, tokenEndpoint, authorization } = JSON.parse(settings)
  const ca = readFileSync(caFile)
  const nats = await connectNats({ servers: fabric })
  const token = async (): Promise<string> => {
    const body = new URLSearchParams({ grant_type: 'client_credentials' })
    const reply = await fetch(tokenEndpoint, { method: 'POST', headers: { authorization }, body })
    return ((await reply.json()) as { access_token: string }).access_token
  }
  /** Sends for `durationMs`, and at least once. */
  const send = async (way: string | typeof nats, options: ConnectOptions, durationMs: number) => {
    const client = await connect(way, options)
    const producer = client.producer()
    const endMs = Date.now() + durationMs
    do await producer.send(topic('orders'), 1)
    while (Date.now() < endMs)
    await client.close()
    return 'sent'
  }
  const results = await Promise.all(
    [address, nats].flatMap((way) => [
      send(way, { tls: { ca, certFile, keyFile } }, 0),
      send(way, { tls: { ca }, token }, 5000),
    ]),
  )
  await nats.close()
  return results
}
