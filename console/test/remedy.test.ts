// Runs each remedy that doctor can suggest through the console's code, and checks the requests that it sends.
import type { RemedyStep } from '@quorate/protocol'
import { httpRoutes } from '@quorate/protocol/browser'
import { type JsonSchema, operations, validated } from '@quorate/protocol/private'
import { expect, test, vi } from 'vitest'
import { stepsOf } from '../src/pages/groups/remedy.ts'

/** Stands in for a node with one record in partition 1. It validates each request, and collects those that change something. */
function recordChanges(): object[] {
  const changes: object[] = []
  vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, { method, body } = {}) => {
    if (method === 'GET')
      return Response.json({
        topics: [{ topic: 'jobs', partitions: [{ partition: 1, parked: 1 }] }],
      })
    const path = String(url).replace('api/v1', '')
    const route = Object.values(httpRoutes).find(
      (each) =>
        each.method === method &&
        new RegExp(`^${each.path.replace(/{\w+}/g, '[^/]+')}$`).test(path),
    )!
    const fields = JSON.parse(String(body))
    const schema = operations[route.verb].request as JsonSchema
    validated(
      schema,
      path.includes('/partitions/') ? { ...fields, partition: 1 } : fields,
      'request',
    )
    expect(Object.keys(schema.properties ?? {})).toEqual(
      expect.arrayContaining(Object.keys(fields)),
    )
    const { call: _call, lastOffset: _lastOffset, dryRun, ...rest } = fields
    if (!dryRun) changes.push({ path, ...rest })
    return Response.json({ count: 1, endOffset: 8, ended: true })
  })
  return changes
}

const names = { group: 'g', topic: 'jobs' }
const partition = '/groups/g/topics/jobs/partitions/1'

test.each<[label: string, steps: RemedyStep[], changes: object[]]>([
  [
    'Resume the group',
    [{ route: 'resumeGroup', request: { group: 'g' } }],
    [{ path: '/groups/g/resume' }],
  ],
  [
    'Park the records',
    [{ route: 'parkRecords', request: { ...names, attempts: 3 } }],
    [{ path: `${partition}/park`, attempts: 3 }],
  ],
  [
    'Park the records',
    [{ route: 'parkRecords', request: { ...names, ids: ['jobs/0/5', 'jobs/1/7'] } }],
    [{ path: `${partition}/park`, offsets: [7] }],
  ],
  [
    'Park the records',
    [{ route: 'parkRecords', request: { ...names, keys: ['--all', '<b> $x', ''] } }],
    [{ path: `${partition}/park`, keys: ['--all', '<b> $x', ''] }],
  ],
  [
    'Replay the records',
    [{ route: 'replayParked', request: names }],
    [{ path: `${partition}/parked/replay` }],
  ],
  [
    'Forward the records',
    [
      {
        route: 'createTopic',
        request: { topic: 'jobs-x8', partitions: 8, retentionMs: 60_000, replicas: 3 },
      },
      { route: 'forwardRecords', request: { ...names, to: 'jobs-x8' } },
    ],
    [
      { path: '/topics/jobs-x8', partitions: 8, retentionMs: 60_000, replicas: 3 },
      { path: `${partition}/forward`, to: 'jobs-x8' },
    ],
  ],
  [
    'Forward the records',
    [
      { route: 'createTopic', request: { topic: 'jobs-held', retentionMs: -1, replicas: 3 } },
      { route: 'forwardRecords', request: { ...names, to: 'jobs-held', untilMs: 58_000 } },
    ],
    [
      { path: '/topics/jobs-held', retentionMs: -1, replicas: 3 },
      { path: `${partition}/forward`, to: 'jobs-held', untilMs: 58_000 },
    ],
  ],
])('the button "%s" sends valid requests for %j', async (label, given, changes) => {
  const sent = recordChanges()
  const steps = stepsOf({ steps: given })!
  expect(steps.at(-1)?.label).toBe(label)
  for (const step of steps) await step.preview(new AbortController().signal)
  expect(sent).toEqual([])
  for (const step of steps) await step.run()
  expect(sent).toEqual(changes)
})

test('a remedy has no button if an older node sends no steps, or a newer one an unknown route', () => {
  const unknown = { route: 'splitTopic', request: {} } as unknown as RemedyStep
  expect(stepsOf({})).toBeUndefined()
  expect(stepsOf({ steps: [{ route: 'replayParked', request: names }, unknown] })).toBeUndefined()
})
