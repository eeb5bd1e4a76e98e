// Sends through the client library as a program does: one producer with default settings, and one `send` per record.
import { type Client, topic } from '@quorate/client'

export interface SendRate {
  readonly sends: number
  readonly seconds: number
}

const value = new Uint8Array(1024).fill(0x78)
/** Limits the sends that wait for room in the producer's own, smaller buffer. */
const outstandingMax = 50_000

/** As many calls of `send` with 1 KiB as are acknowledged in the time. */
export async function sendAsFastAsPossible(
  client: Client,
  name: string,
  seconds: number,
): Promise<SendRate> {
  const target = topic(name, { codec: 'bytes' })
  const producer = client.producer()
  const startMs = performance.now()
  const untilMs = startMs + seconds * 1000
  let sent = 0
  let settled = 0
  let failure: unknown
  let wake: () => void = () => {}
  const failed = (error: unknown) => {
    failure = error
    wake()
  }
  const acknowledged = () => {
    settled += 1
    if (sent - settled < outstandingMax / 2) wake()
  }
  // A run sends at least once, even if this process was preempted for its whole time.
  while ((sent === 0 || performance.now() < untilMs) && failure === undefined) {
    for (let index = 0; index < 100; index++) {
      sent += 1
      producer.send(target, value).then(acknowledged, failed)
    }
    if (sent - settled >= outstandingMax) {
      await new Promise<void>((resolve) => {
        wake = resolve
      })
    } else await turn()
  }
  await producer.close()
  if (failure !== undefined) throw failure
  return { sends: sent, seconds: (performance.now() - startMs) / 1000 }
}

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
