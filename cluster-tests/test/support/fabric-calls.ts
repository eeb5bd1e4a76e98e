// Sends to a locked node over a fabric, with TLS inside the stream, and returns what came of each attempt. The test of
// runtimes strips its types and runs it under other programs, whose streams and TLS are not those of Node 26.
import { connect as connectNats } from '@nats-io/transport-node'
import { type ConnectOptions, connect, topic } from '@quorate/client'

export async function fabricCalls(url: string, credentials: string): Promise<unknown> {
  const nats = await connectNats({ servers: url })
  const attempt = async (options: ConnectOptions): Promise<string> => {
    try {
      const client = await connect(nats, { credentials, ...options })
      await client.producer().send(topic('orders'), 'large'.repeat(100_000))
      await client.close()
      return 'sent'
    } catch (error) {
      const { message } = error as Error
      return /not valid for/.exec(message)?.[0] ?? message
    }
  }
  const file = await attempt({})
  const wrongName = await attempt({ tls: { servername: 'other.example' } })
  await nats.close()
  return { file, wrongName }
}
