// Tries every operation on a locked cluster with no right, with each needed right missing, and with exactly the
// needed ones, at a partition's leader and at another node, and with three kinds of login. The rights are written down here a second time, so
// that a mistake in the table of operations shows. A new operation does not compile until it has a row.
// Guarantee 62.
import { verifyingCertificate } from '@quorate/laboratory/simulator/devices/simulated-tls'
import {
  apiSubject,
  chunksOf,
  emptyChunks,
  encodeFetchRequest,
  type JoinedTopic,
  type TransactOperation,
  type Verb,
} from '@quorate/protocol'
import type { SubjectVerb } from '@quorate/protocol/private'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { tokenVerifier } from '../../src/access/verifiers.ts'
import { fetchReply } from '../node/client.ts'
import { nearMisses, waysTo } from './needed-rights.ts'
import {
  checksOf,
  commitOf,
  type Login,
  oneRecord,
  partOf,
  RightsRig,
  refused,
} from './rights-rig.ts'

interface Case {
  /** Each is a role, or a right and its resource. `a|b` means that either right is enough. */
  readonly needs: readonly string[]
  /** Sends the request, and returns `ok` or the code of the error. */
  run(by: Login): string
  /** True if an allowed request is audited as a change. */
  readonly isChange?: true
  /** True if an allowed request fails too, because it asks for something impossible in order to do no harm. */
  readonly isInvalid?: true
  /** The answer to a user without the rights, if that is not QUORATE_PERMISSION. */
  readonly refusal?: string
  /** The answer to an allowed request at a node that does not lead the partition, if that differs. */
  readonly elsewhere?: string
}
type Cases = readonly [Case, ...Case[]]

let rig: RightsRig
let ids: { orders: number; invoices: number; queue: number }
let billing: JoinedTopic

beforeAll(() => {
  rig = new RightsRig(3, { issuer: true }).lock()
  rig.cluster.certificate = verifyingCertificate
  const [orders, invoices] = [rig.create('orders'), rig.create('invoices')]
  billing = rig.join('billing', 'orders')
  ids = { orders, invoices, queue: rig.bury('billing', 'orders') }
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

const notLeader = 'QUORATE_NOT_LEADER'
const isChange = true
const consumer = ['group billing', 'consume orders']

function asks(needs: string[], path: string, body?: object, more?: Partial<Case>): Case {
  return { needs, run: (by) => by.code(path, body), ...more }
}

function changes(needs: string[], path: string, body?: object): Case {
  return asks(needs, path, body, { isChange })
}

function sets(headers: Record<string, string>): Case {
  const run = ({ client }: Login): string =>
    client.wait(client.ask(apiSubject('send', 'orders'), emptyChunks, headers)).error ?? 'ok'
  return { needs: ['produce orders'], run }
}

function operates(path: string, body: object): Cases {
  return [asks(['operator'], path, body, { isChange, isInvalid: true })]
}

function selects(needs: string[], verb: string, more: object = {}): Case {
  const body = () => ({ partition: 0, call: rig.fresh('call'), limit: 1, ...more })
  return { needs, run: (by) => by.code(`${verb}.billing.orders`, body()), isChange }
}

/** A selection by headers counts the records that match, which tells what their headers are. */
function moves(verb: string): Cases {
  return [
    selects(['manage-group billing', 'describe orders'], verb),
    selects(['manage-group billing', 'consume orders'], verb, { headers: { card: '4*' } }),
  ]
}

function transacts(needs: string[], operation: (by: Login) => TransactOperation): Case {
  const run = (by: Login): string => {
    const [result] = by.transact(ids.orders, operation(by))
    return result!.startsWith('QUORATE_') ? result! : 'ok'
  }
  return { needs, run, elsewhere: notLeader }
}

function begun(by: Login) {
  rig.owner.client.produce('orders', 'value')
  const session = rig.session(billing)
  session.renew(by)
  return session
}

function fetches(needs: string[], topic: 'orders' | 'queue'): Case {
  const run = (by: Login): string => {
    const request = { topicId: ids[topic], partition: 0, offset: 0, maxBytes: 1, waitMs: 0 }
    const answer = by.send(apiSubject('fetch'), encodeFetchRequest(request))
    const code = answer.error ?? fetchReply(answer).error ?? 'ok'
    return code === notLeader &&
      by.node !== rig.leaderOf(topic === 'queue' ? '$dlq.billing' : topic)
      ? 'ok'
      : code
  }
  return { needs, run }
}

const home = () => ({ topicId: ids.invoices, partition: 0 })
const steps: Record<TransactOperation['kind'], Cases> = {
  hold: [
    transacts(['produce orders', 'produce|consume invoices'], () => ({
      kind: 'hold',
      home: home(),
      ...partOf(rig.newId()),
    })),
    transacts(['produce orders', 'group billing'], () => ({
      kind: 'hold',
      home: { topicId: ids.queue, partition: 0 },
      ...partOf(rig.newId()),
    })),
  ],
  half: [
    transacts(['produce orders'], () => ({
      kind: 'half',
      producerGroup: 'other',
      sender: 's',
      keyHashes: [],
      ...partOf(rig.newId()),
    })),
  ],
  release: [transacts(['produce orders'], () => ({ kind: 'release', id: rig.newId() }))],
  drop: [transacts(['produce orders'], () => ({ kind: 'drop', id: rig.newId() }))],
  cancel: [transacts(['produce|manage orders'], () => ({ kind: 'cancel', number: 1 }))],
  'check-delay': [
    {
      ...transacts(['produce orders'], () => ({ kind: 'check-delay', dueMs: 1 })),
      elsewhere: 'ok',
    },
  ],
  ask: [transacts(['produce|consume orders'], () => ({ kind: 'ask', id: rig.newId() }))],
  commit: [
    transacts(['produce orders'], () => commitOf(rig.newId(), [])),
    transacts(['produce orders', 'produce invoices'], () => commitOf(rig.newId(), [ids.invoices])),
    // These users have no session, so their commits end as `lease-lost`. indirect-paths.test.ts has the sessions.
    transacts(['consume orders', 'produce invoices'], (by) =>
      commitOf(rig.newId(), [ids.invoices], begun(by).lease(by)),
    ),
    transacts(['consume orders', 'produce orders'], (by) =>
      commitOf(rig.newId(), [], begun(by).lease(by), oneRecord),
    ),
  ],
  close: [transacts(['node'], () => ({ kind: 'close' }))],
  'kafka-release': [
    transacts(['node'], () => ({ kind: 'kafka-release', id: rig.newId(), home: home() })),
  ],
}

const decides = (verb: Verb, body: object = {}): Cases => [
  {
    needs: ['produce|manage orders', 'produce|manage invoices'],
    run: (by) => by.code(verb, { id: rig.half(['orders', 'invoices']), ...body }),
    isChange,
  },
]

const table: Record<SubjectVerb, Cases> = {
  produce: [asks(['produce orders'], 'produce.orders')],
  send: [
    asks(['produce orders'], 'send.orders'),
    sets({ 'q-timer': 'cart', 'q-delay': '1h' }),
    sets({ 'q-timer': 'report', 'q-cron': '0 0 1 1 *' }),
  ],
  cancel: [
    {
      needs: ['produce|manage orders'],
      run: (by) => by.code('cancel.orders', { id: `orders/0/h1-${ids.orders.toString(36)}` }),
    },
    asks(['produce|manage orders'], 'cancel.orders', { timer: 'cart' }),
    asks(['produce|manage orders'], 'cancel.orders', { timer: 'report', dryRun: true }),
  ],
  fire: [changes(['produce|manage orders'], 'fire.orders', { timer: 'none' })],
  'schedule-pause': [
    changes(['produce|manage orders'], 'schedule-pause.orders', { timer: 'none' }),
  ],
  'schedule-resume': [
    changes(['produce|manage orders'], 'schedule-resume.orders', { timer: 'none' }),
  ],
  'schedule-list': [
    asks([], 'schedule-list'),
    asks(['describe orders'], 'schedule-list', { topic: 'orders' }),
    asks(['monitor'], 'schedule-list', { setBy: 'ada' }),
  ],
  delayed: [
    asks(['consume orders'], 'delayed.orders'),
    asks(['consume orders'], 'delayed.orders', { timer: 'report' }),
    asks(consumer, 'delayed.$dlq.billing'),
  ],
  write: [
    {
      needs: ['produce orders'],
      run: ({ client }) =>
        client.write({ topicId: ids.orders, partition: 0, values: ['v'] })[0]!.error ?? 'ok',
      elsewhere: notLeader,
    },
  ],
  fetch: [fetches(['consume orders'], 'orders'), fetches(consumer, 'queue')],
  producer: [asks(['produce anything'], 'producer')],
  offsets: [asks(['describe orders'], 'offsets.orders', { partition: 0, at: 'latest' })],
  route: [
    asks(['describe orders'], 'route.orders'),
    asks(['describe-group billing'], 'route.$dlq.billing'),
  ],
  leader: [asks([], 'leader', { topicId: 1, partition: 0 })],
  create: [
    {
      needs: ['manage new-*'],
      run: (by) => by.code(`create.${rig.fresh('new-')}`, { partitions: 1, replicas: 1 }),
      isChange,
    },
    asks(['operator'], 'create.orders', { importance: 'high' }, { isChange, isInvalid: true }),
  ],
  alter: [
    changes(['manage orders'], 'alter.orders', { retentionMs: 86_400_000 }),
    changes(['operator'], 'alter.orders', { importance: 'normal' }),
    changes(['manage-group billing'], 'alter.$dlq.billing', { retentionMs: 86_400_000 }),
  ],
  delete: [
    {
      needs: ['manage new-*'],
      run: (by) =>
        by.code(
          `delete.${rig.owner.call(`create.${rig.fresh('new-')}`, { partitions: 1, replicas: 1 }).topic}`,
        ),
      isChange,
    },
  ],
  list: [asks([], 'list')],
  describe: [asks(['describe orders'], 'describe.orders')],
  join: [
    asks(consumer, 'join.billing', { topic: 'orders', orderBy: 'none' }),
    asks(['group audit', 'consume logs.>'], 'join.audit', { topic: 'logs.*' }),
    asks(['group repair', ...consumer], 'join.repair', { topic: '$dlq.billing' }),
  ],
  session: [{ needs: consumer, run: (by) => rig.session(billing).renew(by) }],
  take: [
    {
      needs: consumer,
      run: (by) => {
        const taken = begun(by).take(by)
        return typeof taken === 'string' ? taken : taken.length > 0 ? 'ok' : 'nothing'
      },
      refusal: 'QUORATE_LEASE_LOST',
      elsewhere: 'nothing',
    },
  ],
  settle: [
    {
      needs: consumer,
      run: (by) => {
        const session = begun(by)
        return session.settle(by, session.lease(by)).replace('done', 'ok')
      },
      refusal: 'QUORATE_LEASE_LOST',
      elsewhere: 'lost',
    },
  ],
  next: [
    {
      needs: consumer,
      run: (by) => {
        rig.owner.client.produce('orders', 'value')
        return by.code('next.billing.orders')
      },
    },
  ],
  read: [
    asks(['consume orders'], 'read.orders', { limit: 1 }),
    asks(consumer, 'read.$dlq.billing'),
  ],
  receive: [asks(consumer, 'receive.billing.orders', { waitMs: 0 })],
  ack: [
    {
      needs: consumer,
      run: (by) => by.send(rig.plainLease('billing', 'orders'), emptyChunks).error ?? 'ok',
    },
    {
      needs: consumer,
      run: (by) =>
        by.send(rig.plainLease('billing', 'orders'), chunksOf(Buffer.from('+GET'))).error ?? 'ok',
    },
  ],
  'group-list': [asks([], 'group-list')],
  'group-describe': [asks(['describe-group billing'], 'group-describe.billing')],
  'group-members': [asks(['describe-group billing'], 'group-members.billing')],
  'group-inflight': [asks(['describe-group billing'], 'group-inflight.billing')],
  'group-reset': [
    changes(['manage-group billing', 'describe orders'], 'group-reset.billing.orders', {
      to: 'latest',
    }),
  ],
  'group-pause': [changes(['manage-group audit'], 'group-pause.audit')],
  'group-resume': [changes(['manage-group audit'], 'group-resume.audit')],
  'group-delete': [
    {
      needs: ['manage-group brief'],
      run: (by) => {
        rig.join('brief', 'nothing.>')
        return by.code('group-delete.brief')
      },
      isChange,
    },
  ],
  'dlq-list': [asks(consumer, 'dlq-list.billing')],
  'dlq-replay': [changes(['manage-group billing'], 'dlq-replay.billing')],
  'dlq-delete': [changes(['manage-group billing'], 'dlq-delete.billing')],
  'group-forward': [
    selects(['manage-group billing', 'consume orders', 'produce invoices'], 'group-forward', {
      to: 'invoices',
    }),
  ],
  'group-park': moves('group-park'),
  'park-list': [
    asks(['describe-group billing', 'consume orders'], 'park-list.billing.orders', {
      partition: 0,
      call: 'list',
    }),
  ],
  'park-replay': moves('park-replay'),
  'park-drop': moves('park-drop'),
  transact: Object.values(steps).flat() as [Case, ...Case[]],
  clock: [asks([], 'clock')],
  checks: [
    asks(['produce orders'], 'checks', checksOf('m', 1, { topic: 'orders', goodbye: true })),
    asks(['produce anything'], 'checks', checksOf('m', 1, { goodbye: true })),
  ],
  'txn-list': [asks([], 'txn-list')],
  'txn-check': decides('txn-check'),
  'txn-decide': decides('txn-decide', { decision: 'rollback' }),
  diagnose: [asks([], 'diagnose')],
  trace: [asks(['describe orders'], 'trace.orders', { partition: 0, offset: 0 })],
  'find-key': [asks(['describe orders'], 'find-key.orders', { keyHash: '0'.repeat(32) })],
  status: [asks(['monitor'], 'status')],
  partitions: [asks(['monitor'], 'partitions')],
  usage: [asks([], 'usage')],
  rates: [
    asks(['monitor'], 'rates'),
    asks(['describe orders'], 'rates', { topic: 'orders' }),
    asks(['describe-group billing'], 'rates', { group: 'billing' }),
    asks(['describe-group billing'], 'rates', { topic: '$dlq.billing' }),
  ],
  changes: [asks(['monitor'], 'changes')],
  'can-stop-zone': [asks(['monitor'], 'can-stop-zone', { zone: 'a' }, { isInvalid: true })],
  'can-stop': [asks(['monitor'], 'can-stop', { node: 'n1' })],
  members: [asks(['monitor'], 'members')],
  'node-add': operates('node-add', { node: 'n9', incarnation: 'wrong' }),
  'node-replace': operates('node-replace', { node: 'n9', incarnation: 'wrong' }),
  'node-remove': operates('node-remove', { node: 'n9' }),
  'node-give-up': operates('node-give-up', { node: 'n9' }),
  move: operates('move.orders', { partition: 0, replicas: ['n9'] }),
  rebalance: [
    asks(['operator'], 'rebalance', { dryRun: true }),
    changes(['operator'], 'rebalance'),
  ],
  degrade: [changes(['operator'], 'degrade', { below: 'off' })],
  'backup-logs': [changes(['backup cluster'], 'backup-logs')],
  'backup-read': [
    asks(['backup cluster'], 'backup-read', {
      topicId: 0,
      partition: 0,
      part: 'entries',
      index: 1,
    }),
  ],
  'backup-recent': [
    asks(['backup cluster'], 'backup-recent', { logs: [[0, 0, 1, null]], sizeBytes: 1024 }),
  ],
  'backup-cut': [changes(['backup cluster'], 'backup-cut')],
  'backup-done': [changes(['backup cluster'], 'backup-done', { timeMs: 1 })],
  'user-set': [
    {
      needs: ['admin'],
      run: (by) => {
        const name = rig.fresh('added')
        return by.code('user-set', { name, create: true, credential: tokenVerifier(name) })
      },
      isChange,
    },
    {
      needs: ['admin'],
      run: (by) => by.code('user-set', { name: by.name, role: 'admin' }),
      isChange,
    },
  ],
  'user-remove': [
    { needs: ['admin'], run: (by) => by.code('user-remove', { name: rig.addUser([]) }), isChange },
  ],
  'default-quota': [
    {
      needs: ['admin'],
      run: (by) => by.code('default-quota', { quota: { maxConnections: 'default' } }),
      isChange,
    },
  ],
  'user-top': [asks(['monitor'], 'user-top')],
  'user-list': [
    asks(['admin'], 'user-list'),
    { needs: ['admin'], run: (by) => by.code('user-list', { name: rig.as(['metrics']).name }) },
    { needs: [], run: (by) => by.code('user-list', { name: by.name }) },
  ],
  explain: [
    {
      needs: ['admin'],
      run: (by) => by.code('explain', { user: rig.as(['metrics']).name, right: 'admin' }),
    },
    { needs: [], run: (by) => by.code('explain', { user: by.name, right: 'admin' }) },
  ],
  lock: [changes(['admin'], 'lock', { locked: true })],
  secret: [
    asks(
      ['owner'],
      'secret',
      { round: 'prove', secret: '0'.repeat(64) },
      { isChange, isInvalid: true },
    ),
  ],
}

function tryAt(node: string, isLeader: boolean, verb: Verb, each: Case): void {
  const { needs, run, refusal = refused } = each
  const besides = (need: string) =>
    needs.filter((other) => other !== need).map((other) => waysTo(other)[0]!)
  const tooFew = [
    ...(needs.length > 0 ? [[]] : []),
    ...needs.map((need) => [...besides(need), ...nearMisses(need)]),
  ]
  for (const rights of tooFew) {
    const by = rig.as(rights, node)
    const changes = rig.audit('change', by).length
    expect(run(by), `${rights} at ${node}`).toBe(refusal)
    expect(rig.audit('change', by)).toHaveLength(changes)
    if (refusal === refused) expect(rig.audit('refused', by, verb)).not.toEqual([])
  }
  const exact = needs.flatMap((need) => waysTo(need).map((way) => [way, ...besides(need)].sort()))
  for (const rights of needs.length === 0
    ? [[]]
    : new Map(exact.map((set) => [`${set}`, set])).values()) {
    const by = rig.as(rights, node)
    // The leader audits the changes of a schedule, which schedules.test.ts checks.
    const audited = () =>
      rig.audit('change', by, verb).filter(({ resource }) => !`${resource}`.startsWith('schedule '))
    const changes = audited().length
    const result = run(by)
    if (each.isInvalid) expect(result, `${rights} at ${node}`).not.toBe(refused)
    else expect(result, `${rights} at ${node}`).toBe(isLeader ? 'ok' : (each.elsewhere ?? 'ok'))
    // Only the first join of a group changes its settings.
    if (verb === 'join') continue
    const outcomes = audited().map(({ outcome }) => outcome)
    expect(outcomes.slice(changes)).toEqual(each.isChange ? [result.replace(/^ok$/, 'done')] : [])
  }
}

test.each(Object.keys(table) as SubjectVerb[])(
  '%s needs exactly its rights at every node, however its user has logged in',
  (verb) => {
    const leader = rig.leaderOf('orders')
    const other = rig.cluster.names.find((name) => name !== leader)!
    rig.join('audit', 'logs.*')
    for (const each of table[verb]) {
      rig.loginKind = 'certificate'
      tryAt(leader, true, verb, each)
      rig.loginKind = 'oidc'
      tryAt(leader, true, verb, each)
      rig.loginKind = 'token'
      tryAt(other, false, verb, each)
    }
  },
)
