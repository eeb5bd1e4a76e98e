// The worker thread that makes the requests to a bucket, so that they go on while the main thread computes or is blocked.
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { workerData } from 'node:worker_threads'
import type { StoreFailure, StoreOutcome } from './object-store.ts'
import type { S3Bucket } from './s3-client.io.ts'
import { lasting } from './s3-failures.ts'
import { heartbeatMs, type S3Order, type S3Report, type S3WorkerData } from './s3-messages.ts'

const sdk = '@aws-sdk/client-s3'
/** Older versions of 3.x lack settings that are needed here, and the oldest would ignore AWS_ENDPOINT_URL. */
const minorVersionMin = 729

const { bucket, port, signals, idleMs } = workerData as S3WorkerData

function signal(): void {
  Atomics.add(signals, 0, 1)
  Atomics.notify(signals, 0)
}

function report(message: S3Report, transferred: ArrayBuffer[] = []): void {
  port.postMessage(message, transferred)
  signal()
}

async function load(): Promise<S3Bucket | StoreFailure> {
  const advice = `install it beside quorate: npm install ${sdk}, with --global if quorate is installed globally`
  let version: string
  try {
    version = createRequire(import.meta.url)(`${sdk}/package.json`).version
  } catch {
    return lasting(`buckets need the package ${sdk}, which is not installed`, advice)
  }
  if (Number(version.split('.')[1]) < minorVersionMin) {
    const reason = `buckets need ${sdk} 3.${minorVersionMin} or newer, not ${version}`
    return lasting(reason, `upgrade it: npm install ${sdk}@3`)
  }
  return new (await import('./s3-client.io.ts')).S3Bucket(bucket, idleMs)
}

process.on('uncaughtException', (error) => report({ crash: String(error) }))
setInterval(signal, heartbeatMs)
const loaded = load()
port.on('message', async ({ id, request, delayMs }: S3Order) => {
  if (delayMs > 0) await sleep(delayMs)
  const client = await loaded
  const outcome: StoreOutcome =
    'reason' in client ? { failure: client } : await client.send(request)
  const value = 'value' in outcome ? outcome.value : undefined
  report({ id, outcome }, value && 'bytes' in value ? [value.bytes.buffer as ArrayBuffer] : [])
})
