// One user sends the most expensive requests that the limits allow to a locked cluster of real processes, at every door.
// Meanwhile another user's sends must continue, and no election may happen.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type Client, connect, topic } from '@quorate/client'
import { PlannedCluster, quorate, waitUntil } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { isLongTier } from '../../../../scripts/testing/tier.ts'
import { startNats } from '../../../src/stock-clients/nats-server.ts'
import { askHttp, type Doors, expensiveRequests } from '../../support/expensive-requests.ts'
import { needs } from '../../support/needs.ts'

/** How long each kind of request is repeated, and how long a send of the other user may take meanwhile. */
const loadMs = 1000
const sendMsMax = 2000
const sendIntervalMs = 20

/** The full tier sends a few requests at each door. The long tier sends all, because some read what others have stored. */
const sample: readonly string[] = [
  'HTTP, nested JSON without a right',
  'HTTP, a wide filter',
  'NATS, nested JSON without a right',
  'NATS, many tiny batches',
  'a compressed batch of 63 MiB',
  'fabric, many requests',
]
const requests = Object.entries(expensiveRequests).filter(
  ([name]) => isLongTier || sample.includes(name),
)

test('the sample names only requests that exist', () => {
  expect(Object.keys(expensiveRequests)).toEqual(expect.arrayContaining([...sample]))
})

let servers: Awaited<ReturnType<typeof startNats>>
let cluster: PlannedCluster
let shop: Client
let shopToken: string
let doors: Doors

async function run(line: string, ...more: string[]): Promise<void> {
  const way = ['--plan', cluster.planFile, '--server', cluster.servers.join(',')]
  const { exitCode, stderr } = await quorate([...line.split(' '), ...more, ...way])
  expect(exitCode, stderr).toBe(0)
}

async function addUser(name: string, grants: string): Promise<string> {
  const file = join(cluster.folder, `${name}.json`)
  await run(`user add ${name} --token ${grants}`.trim(), '--out', file)
  return JSON.parse(readFileSync(file, 'utf8')).token
}

const logged = (event: string) =>
  cluster.nodes.flatMap((node) => node.events()).filter((each) => each.event === event)

/** Returns the log lines of all changes of leader. A new dead-letter queue elects its first leader in term 1. */
const elections = () => logged('raft.leader-elected').filter(({ term }) => term !== 1)

async function startCluster(): Promise<void> {
  servers = await startNats({ servers: 1 })
  const fabric = ['--fabric', servers.urls.join(','), '--insecure', '--fabric-user', 'heavy']
  cluster = await PlannedCluster.start({ arguments: fabric })
  const client = await cluster.connect()
  await client.admin.createTopic('heavy', { partitions: 1 })
  await client.admin.createTopic('heavy-copy', { partitions: 1 })
  await client.admin.createTopic('orders', { partitions: 3 })
  const leader = await cluster.leaderOf(client, 'heavy', 0)
  const { topicId } = await client.admin.describeTopic('heavy')
  await client.close()
  doors = {
    nats: leader.address,
    http: leader.http,
    otherHttp: cluster.others(leader.id)[0]!.http,
    fabric: servers.urls[0]!.replace('nats://', ''),
    topicId,
    token: await addUser(
      'heavy',
      '--role monitor --produce heavy* --consume heavy --group heavy-* --manage-group heavy-*',
    ),
    rightlessToken: await addUser('nobody', ''),
  }
  shopToken = await addUser('shop', '--produce orders')
  await addUser('ada', '--role admin')
  await run('cluster lock --yes --force')
  await waitUntil(
    'all nodes serve plain requests',
    () => logged('fabric.plain-started').length >= 3,
  )
  // A node loads its HTTP API with the first request, which is not what this test measures.
  for (const { http } of cluster.nodes)
    expect(await askHttp(http, shopToken, 'GET topics')).toBe('200')
  shop = await connect(cluster.servers, { token: shopToken })
}

describe(
  'while one user sends expensive requests, sends continue without an election',
  needs('nats-server'),
  () => {
    beforeAll(startCluster, 120_000)

    afterAll(async () => {
      await shop?.close()
      await cluster?.stop()
      await servers?.[Symbol.asyncDispose]()
    })

    test.each(requests)('%s', { timeout: 60_000 }, async (_name, [prepare, ...expected]) => {
      const round = prepare(doors)
      const producer = shop.producer()
      const sends = [
        ...[0, 1, 2].map(
          (partition) => () => producer.send(topic('orders'), 'order', { partition }),
        ),
        async () => {
          const body = Buffer.from('{"value":"order"}')
          expect(await askHttp(doors.http, shopToken, 'POST topics/orders/records', body)).toBe(
            '200',
          )
        },
      ]
      const before = elections()
      const answers = new Set<string>()
      let isLoading = true
      let slowestMs = 0
      const load = async (): Promise<void> => {
        const untilMs = performance.now() + loadMs
        try {
          while (performance.now() < untilMs)
            for (const answer of await round()) answers.add(answer)
        } finally {
          isLoading = false
        }
      }
      const sending = sends.map(async (send) => {
        while (isLoading) {
          const beganMs = performance.now()
          await send()
          slowestMs = Math.max(slowestMs, performance.now() - beganMs)
          await delay(sendIntervalMs)
        }
      })
      await Promise.all([load(), ...sending])
      await producer.close()
      // A node may shed a part of the load, but it must do some of the expensive work.
      answers.delete('QUORATE_OVERLOADED')
      expect([...answers].sort()).toEqual(expected)
      expect(elections(), JSON.stringify(logged('mesh.peer-silent'))).toEqual(before)
      expect(slowestMs).toBeLessThan(sendMsMax)
    })
  },
)
