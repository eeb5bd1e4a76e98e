// Consumers of a release and of this checkout share one store, first at a node of that release and then at an upgraded one.
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import * as current from '@quorate/client'
import { quorateScript, waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { casesOfTier } from '../../../../scripts/testing/tier.ts'
import { releasedProgram, releasedScript } from '../../../src/released/released-program.ts'
import { isNewest, levelOf, releases } from '../../../src/released/releases.ts'
import { plannedCluster } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

type Library = typeof current

/** The first library commits a delayed record's work and does not acknowledge it. The second must find the mark. */
async function handOver(
  first: Library,
  second: Library,
  servers: string[],
  name: string,
): Promise<void> {
  const database = new DatabaseSync(':memory:')
  const handlers: Library[] = []
  const sent: string[] = []
  for (const library of [first, second]) {
    await using client = await library.connect(servers)
    const [jobs, results] = [library.topic<string>(name), library.topic<string>(`${name}-results`)]
    const store = library.sqliteStore(database)
    const once: typeof store.once = async (entry, work) => {
      const done = await store.once(entry, work)
      if (library === first && handlers.length > 0)
        throw new library.TerminalError('not acknowledged')
      return done
    }
    if (library === first) {
      for (const each of [jobs, results]) await client.admin.createTopic(each, { partitions: 1 })
      await client.producer().send(jobs, 'a', { delay: '100ms' })
    }
    await client.consume(
      jobs,
      { group: name, store: { once }, onError: () => {} },
      ({ value, send }) => {
        handlers.push(library)
        send(results, value)
      },
    )
    if (library === first) {
      await waitUntil(
        'the record is a dead letter',
        async () => (await client.admin.listDeadLetters(name)).length > 0,
        { timeoutMs: 30_000 },
      )
      continue
    }
    await client.admin.replayDeadLetters(name, {})
    for await (const { value } of client.stream(results, { from: 'earliest' })) {
      sent.push(value)
      break
    }
  }
  expect([handlers.length, sent], name).toEqual([1, ['a']])
}

test.for(casesOfTier(releases, isNewest).filter(({ level }) => level >= levelOf.heldRecords))(
  'a consumer of $commit and a current one find the marks of each other, before and after an upgrade',
  needs('git-history'),
  async (release) => {
    const released: Library = await import(join(releasedProgram(release), 'client/src/index.ts'))
    const cluster = await plannedCluster({ nodes: 1, script: releasedScript(release) })
    await handOver(released, current, cluster.servers, 'old-node-old-mark')
    await handOver(current, released, cluster.servers, 'old-node-new-mark')
    const client = await cluster.connect()
    const keepMarks = { to: 'earliest', keepMarks: true } as const
    const reset = client.admin.resetGroup('old-node-old-mark', 'old-node-old-mark', keepMarks)
    const refusal = { code: 'QUORATE_UNSUPPORTED', outcome: 'not-applied' }
    if (release.level < levelOf.keptMarks) await expect(reset).rejects.toMatchObject(refusal)
    else expect(await reset).toMatchObject({ keepsMarks: true })
    await client.close()

    await cluster.node('n1').kill('SIGTERM')
    await cluster.restartWith('n1', { script: quorateScript })
    await handOver(released, current, cluster.servers, 'new-node-old-mark')
    await handOver(current, released, cluster.servers, 'new-node-new-mark')
  },
)
