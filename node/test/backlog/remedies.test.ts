// The commands and the steps of each remedy of doctor. console/test/remedy.test.ts runs the same steps.
import type { RemedyStep } from '@quorate/protocol'
import { expect, test } from 'vitest'
import {
  command,
  forwardTo,
  park,
  type Remedy,
  replayParked,
  resume,
} from '../../src/handlers/doctor/commands.ts'
import type { GroupFacts } from '../../src/handlers/doctor/facts.ts'
import { finding } from '../../src/handlers/doctor/verdicts.ts'

const names = { group: 'g', topic: 'jobs' }
const facts = {
  group: { name: 'g' },
  topic: { name: 'jobs', config: { replicas: 3 }, partitions: [{ replicas: [{}, {}, {}] }] },
  nowMs: 60_000.5,
} as unknown as GroupFacts

test.each<[commands: string[], run: Remedy[], steps: RemedyStep[]]>([
  [['group resume g'], [resume('g')], [{ route: 'resumeGroup', request: { group: 'g' } }]],
  [
    ['group park g --topic jobs --attempts 3 --yes'],
    [park(facts, { attempts: 3 })],
    [{ route: 'parkRecords', request: { ...names, attempts: 3 } }],
  ],
  [
    ['group park g --topic jobs --id jobs/0/5 --id jobs/1/7 --yes'],
    [park(facts, { ids: ['jobs/0/5', 'jobs/1/7'] })],
    [{ route: 'parkRecords', request: { ...names, ids: ['jobs/0/5', 'jobs/1/7'] } }],
  ],
  [
    ["group park g --topic jobs --key=--all --key '<b> $x' --key '' --yes"],
    [park(facts, { keys: ['--all', '<b> $x', ''] })],
    [{ route: 'parkRecords', request: { ...names, keys: ['--all', '<b> $x', ''] } }],
  ],
  [
    ['park replay g --topic jobs --yes'],
    [replayParked(facts)],
    [{ route: 'replayParked', request: names }],
  ],
  [
    [
      'topic create jobs-x8 --partitions 8 --retention 1m --replicas 3 --if-not-exists',
      'group forward g --topic jobs --to jobs-x8 --yes',
    ],
    forwardTo(facts, 'x8', { partitions: 8, retentionMs: 60_000 }),
    [
      {
        route: 'createTopic',
        request: { topic: 'jobs-x8', partitions: 8, retentionMs: 60_000, replicas: 3 },
      },
      { route: 'forwardRecords', request: { ...names, to: 'jobs-x8' } },
    ],
  ],
  [
    [
      'topic create jobs-held --retention unlimited --replicas 3 --if-not-exists',
      'group forward g --topic jobs --to jobs-held --until=-2s --yes',
    ],
    forwardTo(facts, 'held', { retentionMs: -1 }, 2),
    [
      { route: 'createTopic', request: { topic: 'jobs-held', retentionMs: -1, replicas: 3 } },
      { route: 'forwardRecords', request: { ...names, to: 'jobs-held', untilMs: 58_000 } },
    ],
  ],
])('the remedy %j has steps that do the same', (commands, run, steps) => {
  const found = finding('unknown', { cause: '', advice: '', run })
  expect(found.commands).toEqual(commands.map((line) => `quorate ${line}`))
  expect(found.steps).toEqual(steps)
})

test('a command that only shows details has no step', () => {
  expect(finding('unknown', { cause: '', advice: '', look: command('txn ls') })).not.toHaveProperty(
    'steps',
  )
})
