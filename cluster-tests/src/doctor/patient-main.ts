// A program that consumes, as a user would write it. Each record says what its handler does. Started by
// patient.ts.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type GroupOptions, type Message, RetryAfterError, topic } from '@quorate/client'

export interface PatientTask {
  readonly key: string
  readonly ms: number
  readonly does?: 'fail' | 'fail-once' | 'hang' | 'compute' | 'later'
}

export interface PatientOrder {
  readonly servers: readonly string[]
  /** The topic has the name of the group. */
  readonly options: GroupOptions
}

async function handle({ value: { ms, does }, attempt, step }: Message<PatientTask>): Promise<void> {
  if (does === 'fail' || (does === 'fail-once' && attempt === 1)) throw new Error('no such country')
  if (does === 'later') throw new RetryAfterError('the shop is closed', '1h')
  step('charge the card')
  if (does === 'hang') await new Promise(() => {})
  if (does !== 'compute') return sleep(ms)
  for (const endMs = Date.now() + ms; Date.now() < endMs;);
}

const { servers, options }: PatientOrder = JSON.parse(process.argv[2]!)
const client = await connect(servers)
process.once('SIGTERM', () => client.close())
await client.consume(topic<PatientTask>(options.group), { ...options, onError: () => {} }, handle)
process.stdout.write('ready\n')
