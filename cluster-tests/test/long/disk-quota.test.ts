// A producer floods three real nodes at full speed, and its disk quota stops it close to the cap.
import { randomBytes } from 'node:crypto'
import { type Client, type ConnectOptions, connect, topic } from '@quorate/client'
import { tokenVerifier } from '@quorate/node/access/verifiers'
import { callOperation } from '@quorate/protocol/private'
import { PlannedCluster } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { ownerOptions } from '../../src/index.ts'
import { stoppedAfterwards } from '../process/support.ts'

const mib = 2 ** 20
const value = randomBytes(64 * 1024)
const randomHex = (): string => randomBytes(32).toString('hex')

/** Keeps 32 MiB in flight, and returns the codes with which the sends have ended. */
async function flood(client: Client, name: string): Promise<Set<string>> {
  const [producer, target] = [client.producer(), topic(name, { codec: 'bytes' })]
  const sendUntilRefused = async (): Promise<string> => {
    for (;;) await producer.send(target, value)
  }
  const senders = Array.from({ length: 512 }, () => sendUntilRefused().catch(({ code }) => code))
  return new Set(await Promise.all(senders))
}

test('a flood exceeds its cap by at most a tenth, and goes on when its topic is deleted', {
  timeout: 300_000,
}, async ({ annotate }) => {
  const cluster = stoppedAfterwards(await PlannedCluster.start())
  const connected = async (options: ConnectOptions): Promise<Client> => {
    const client = await connect(cluster.servers, options)
    onTestFinished(() => client.close())
    return client
  }
  const { admin } = await connected(ownerOptions(cluster))
  const token = randomHex()
  const grant = [{ right: 'produce', on: 'flood-*' } as const]
  const user = { name: 'flooder', create: true, credential: tokenVerifier(token), grant }
  await callOperation(admin, { verb: 'user-set', body: user })
  await callOperation(admin, { verb: 'lock', body: { locked: true, force: true } })
  const flooder = await connected({ token })

  for (const capBytes of [64 * mib, 512 * mib]) {
    const [name, quota] = [`flood-${capBytes}`, { maxDiskBytes: capBytes }]
    await admin.createTopic(name, { partitions: 6, replicas: 3 })
    await callOperation(admin, { verb: 'user-set', body: { name: user.name, quota } })
    const startMs = performance.now()
    expect(await flood(flooder, name)).toEqual(new Set(['QUORATE_DISK_QUOTA_EXCEEDED']))
    const seconds = (performance.now() - startMs) / 1000
    const { topics } = await callOperation(admin, { verb: 'usage', body: {} })
    const sizeBytes = topics.find((each) => each.topic === name)?.sizeBytes ?? 0
    const [overMib, rate] = [(sizeBytes - capBytes) / mib, sizeBytes / mib / seconds]
    await annotate(
      `${overMib.toFixed(1)} MiB over ${capBytes / mib} MiB at ${rate.toFixed()} MiB/s`,
    )
    expect(sizeBytes).toBeGreaterThanOrEqual(capBytes)
    expect(sizeBytes).toBeLessThan(1.1 * capBytes + 3 * mib)
    await admin.deleteTopic(name)
  }
})
