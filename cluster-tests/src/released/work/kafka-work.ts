// Work with Kafka's protocol. The nodes must serve Kafka clients.
import assert from 'node:assert/strict'
import type { Admin } from '@platformatic/kafka'
import { levelOf } from '../releases.ts'
import { call, type ReleaseWork, sendAll, type WorkContext } from './work.ts'

/** Makes one call with a new Kafka client. The library is loaded only here, because loading it is slow. */
async function askKafka<Answer>(
  { client, waitUntil }: WorkContext,
  ask: (admin: Admin) => Promise<Answer>,
): Promise<Answer> {
  const bootstrapBrokers = await waitUntil('every node has a Kafka address', async () => {
    const { nodes } = await client.admin.clusterStatus()
    const addresses = nodes.flatMap((node) => ('kafka' in node && node.kafka ? [node.kafka] : []))
    return addresses.length === nodes.length && addresses
  })
  const { Admin } = await import('@platformatic/kafka')
  const admin = new Admin({ clientId: 'work', bootstrapBrokers, timeout: 25_000, retries: 30 })
  try {
    return await ask(admin)
  } finally {
    await admin.close()
  }
}

/** Commits an offset, and waits until quorate's own tools report the lag that follows from it. */
async function commit(context: WorkContext, offset: bigint, lag: number): Promise<void> {
  const { client, topic, group, waitUntil } = context
  const topics = [{ name: topic.name, partitionOffsets: [{ partition: 0, offset }] }]
  await askKafka(context, (admin) => admin.alterConsumerGroupOffsets({ groupId: group, topics }))
  const hasLag = async (): Promise<boolean> =>
    (await client.admin.describeGroup(group))[0]?.lag === lag
  await waitUntil(`group ${group} has a lag of ${lag}`, hasLag, { timeoutMs: 30_000 })
}

/** Leaves a Kafka group that has committed an offset in the middle of its topic. */
export const kafkaOffsets: ReleaseWork<void> = {
  level: levelOf.kafkaGroups,
  async begin(context) {
    await sendAll(context, ['a', 'b', 'c', 'd'])
    await commit(context, 1n, 3)
  },
  async finish(context) {
    const groups = [context.group]
    const found = await askKafka(context, (admin) => admin.listConsumerGroupOffsets({ groups }))
    const offsets = found.flatMap(({ topics }) =>
      topics.map(({ name, partitions }) => [name, partitions.map((each) => each.committedOffset)]),
    )
    assert.deepEqual(offsets, [[context.topic.name, [1n]]])
    await commit(context, 3n, 1)
  },
}

/** Returns an ACL that names a user by its certificate, and one for a user who has no credential. */
function aclsOf({ topic, group }: WorkContext) {
  const resource = { resourceType: 2, resourceName: topic.name, resourcePatternType: 3 } as const
  const allowsDescribing = { host: '*', operation: 8, permissionType: 3 } as const
  return [`User:CN=${group}`, `User:${group}-waiting`].map((principal) => ({
    ...resource,
    principal,
    ...allowsDescribing,
  }))
}

/** Leaves ACLs that no ordinary grant equals. */
export const kafkaAcls: ReleaseWork<void> = {
  level: levelOf.kafkaAcls,
  async begin(context) {
    const { client, group: name } = context
    const credential = { kind: 'certificate', id: `CN=${name}` } as const
    await call(client.admin, { verb: 'user-set', body: { name, create: true, credential } })
    await askKafka(context, (admin) => admin.createAcls({ creations: aclsOf(context) }))
  },
  async finish(context) {
    const { client, group: name } = context
    const filters = aclsOf(context)
    assert.deepEqual(await askKafka(context, (admin) => admin.deleteAcls({ filters })), filters)
    await call(client.admin, { verb: 'user-remove', body: { name } })
  },
}
