// The table of faults that a fault plan may name, with the targets and the effect of each.
// faults/ implements them.
import { damageableKinds } from '../devices/damageable-files.ts'
import { type MessageKind, messageKinds } from '../devices/message-faults.ts'
import type { TargetKind } from './target-grammar.ts'

export interface FaultRow {
  readonly targets: readonly TargetKind[]
  /** The kind of `detail` that a step gives. It is absent if the fault takes none. */
  readonly detail?: 'file' | 'number' | 'message' | 'signed'
  /** If true, a step may omit the detail. */
  readonly optional?: true
  readonly meaning: string
}

/** The kinds of file that a fault can target. `any` picks one at random. */
export const fileKinds = ['any', ...damageableKinds] as const
export type TargetFileKind = (typeof fileKinds)[number]

/** The kinds of message between nodes that a fault can target. */
const messageNames = Object.keys(messageKinds) as readonly MessageKind[]

export const faultTable = {
  isolate: {
    targets: ['one', 'minority'],
    meaning:
      'The target is cut off from all other nodes and clients. If the target is a minority, ' +
      'its nodes can still reach each other.',
  },
  'isolate-peers': {
    targets: ['one', 'minority'],
    meaning: 'Cuts the target off from the other nodes, while clients can still reach it.',
  },
  mute: {
    targets: ['one'],
    meaning: 'The target receives traffic from the other nodes, but they receive nothing from it.',
  },
  deafen: {
    targets: ['one'],
    meaning: 'The other nodes receive traffic from the target, but it receives nothing from them.',
  },
  cut: {
    targets: ['pair'],
    meaning: 'No traffic passes between the two machines, in either direction.',
  },
  'cut-forward': {
    targets: ['pair'],
    meaning: 'No traffic passes from the first machine of the pair to the second.',
  },
  split: {
    targets: ['minority'],
    meaning:
      'The minority and the majority cannot reach each other. Each client can reach only one ' +
      'side.',
  },
  'isolate-majority': {
    targets: ['minority'],
    meaning: 'Every node outside the target is isolated, so that no quorum remains.',
  },
  bridge: {
    targets: ['one'],
    meaning:
      'The other nodes are split into two halves. Both halves can reach the target, but not ' +
      'each other.',
  },
  ring: {
    targets: ['all'],
    meaning:
      'Each node can reach only its two neighbours. This fault requires at least four nodes.',
  },
  clog: {
    targets: ['one', 'pair', 'all'],
    meaning:
      'All traffic is held back without breaking the links, and arrives when the fault ends.',
  },
  swizzle: {
    targets: ['all'],
    meaning:
      'The `clog` fault is applied to several nodes one after another, and then lifted in a ' +
      'different order.',
  },
  'slow-link': {
    targets: ['one', 'pair', 'all'],
    meaning: 'The bandwidth is limited to 20 bytes per millisecond.',
  },
  'lose-messages': {
    targets: ['one', 'pair', 'all'],
    detail: 'message',
    meaning:
      '70% of the messages are lost, while the links stay up. Like all `-messages` faults, ' +
      'this one affects messages from other nodes to the target. For a pair, it affects ' +
      'messages from the first node to the second.',
  },
  'delay-messages': {
    targets: ['one', 'pair', 'all'],
    detail: 'message',
    meaning: 'Each message is delayed by 80 to 480 ms, so others can overtake it.',
  },
  'reorder-messages': {
    targets: ['one', 'pair', 'all'],
    detail: 'message',
    meaning: 'Half of the messages are delayed by up to 40 ms.',
  },
  'repeat-messages': {
    targets: ['one', 'pair', 'all'],
    detail: 'message',
    meaning: 'Half of the messages arrive twice within 20 ms. Requests are not repeated.',
  },
  'replay-messages': {
    targets: ['one', 'pair', 'all'],
    detail: 'message',
    meaning:
      '20% of the messages arrive again 0.3 to 30 s later, even if either node has restarted. ' +
      'Requests are not repeated.',
  },
  'replay-old-messages': {
    targets: ['one', 'pair', 'all'],
    detail: 'message',
    meaning:
      '20% of the messages arrive again 31 to 60 s later, even if either node has restarted. ' +
      'Requests are not repeated.',
  },
  reset: {
    targets: ['one', 'pair', 'all'],
    meaning: 'The links break every 200 ms, and only part of the data in transit arrives.',
  },
  delay: {
    targets: ['one', 'pair', 'all'],
    meaning: 'Messages take 30 to 180 ms longer.',
  },
  'kill-nats': {
    targets: ['one', 'all'],
    meaning:
      'The NATS server that the target uses is killed, and restarts afterwards. Like the next ' +
      'six faults, this one needs a fabric.',
  },
  'pause-nats': {
    targets: ['one', 'all'],
    meaning: 'The NATS server that the target uses is frozen, as with SIGSTOP.',
  },
  'lose-in-nats': {
    targets: ['one', 'pair', 'client', 'all'],
    detail: 'number',
    meaning:
      'NATS loses n of every 1,000 messages from and to the target. For a pair, it loses ' +
      'messages from the first machine to the second.',
  },
  'repeat-in-nats': {
    targets: ['one', 'pair', 'client', 'all'],
    detail: 'number',
    meaning: 'Like `lose-in-nats`, but the messages arrive twice within 40 ms.',
  },
  'reorder-in-nats': {
    targets: ['one', 'pair', 'client', 'all'],
    detail: 'number',
    meaning:
      'Like `lose-in-nats`, but the messages are delayed by up to 40 ms, so others overtake them.',
  },
  'mask-no-responders': {
    targets: ['all'],
    meaning:
      'NATS does not report that a subject has no subscriber, as if somebody subscribed to `>`.',
  },
  'delay-interest': {
    targets: ['all'],
    meaning:
      'The other NATS servers learn of each new subscription up to 500 ms late, and drop its ' +
      'messages until then.',
  },
  power: {
    targets: ['one', 'minority', 'all'],
    meaning:
      'The machine loses power and restarts afterwards. Writes that were not fsynced are lost.',
  },
  kill: {
    targets: ['one', 'minority', 'all'],
    meaning: 'The process is killed and restarts afterwards. Its writes survive in the page cache.',
  },
  stop: {
    targets: ['one', 'minority', 'all'],
    meaning:
      'The process shuts down as on SIGTERM, transferring its leaderships, and restarts ' +
      'afterwards.',
  },
  pause: { targets: ['one'], meaning: 'The process is frozen, as with SIGSTOP.' },
  'slow-node': {
    targets: ['one'],
    meaning: 'The process is frozen for 40 ms out of every 50 ms.',
  },
  'rolling-restart': {
    targets: ['all'],
    meaning: 'The nodes shut down as on SIGTERM and restart, one after another.',
  },
  'transfer-storm': {
    targets: ['one', 'all'],
    meaning:
      'Every 100 ms, the target transfers all its leaderships, like a node with a stalled ' +
      'disk. With the target `all`, every node that is a leader at that moment does so.',
  },
  'jump-clock': {
    targets: ['one', 'all'],
    detail: 'signed',
    optional: true,
    meaning:
      'The wall clock jumps by the given number of milliseconds (by default 7 s ahead), and ' +
      'jumps back when the fault ends.',
  },
  'freeze-clock': { targets: ['one', 'all'], meaning: 'The wall clock stops advancing.' },
  'drift-clock': {
    targets: ['one', 'all'],
    detail: 'signed',
    meaning: 'The clocks run fast or slow by the given parts per million, at most 100,000.',
  },
  'slow-disk': {
    targets: ['one', 'all'],
    meaning: 'Each disk operation takes up to 60 ms longer.',
  },
  'stall-file': {
    targets: ['one', 'all'],
    detail: 'file',
    meaning: 'Operations on files of the given kind do not complete.',
  },
  'stall-disk': { targets: ['one', 'all'], meaning: 'Writes and fsyncs do not complete.' },
  'full-disk': {
    targets: ['one', 'minority', 'all'],
    meaning:
      'Writes that need more space fail. In half of the cases, storing a Raft vote fails too.',
  },
  flip: {
    targets: ['one', 'minority'],
    detail: 'file',
    meaning:
      'One bit of a synced file changes. As with all damage to files, the node crashes ' +
      'first and restarts afterwards. If `forMs` is 0, the file is instead damaged while the ' +
      'process is running.',
  },
  zero: {
    targets: ['one', 'minority'],
    detail: 'file',
    meaning: 'Part of a file is overwritten with zeros.',
  },
  truncate: { targets: ['one', 'minority'], detail: 'file', meaning: 'A file is truncated.' },
  delete: { targets: ['one', 'minority'], detail: 'file', meaning: 'A file is deleted.' },
  stale: {
    targets: ['one'],
    detail: 'file',
    meaning:
      'After `forMs`, the machine loses power and a file reverts to its contents at the start of ' +
      'the step.',
  },
  swap: {
    targets: ['one'],
    detail: 'file',
    meaning: 'Two files of the same kind are swapped.',
  },
  'flip-read': {
    targets: ['one'],
    detail: 'file',
    meaning: 'The next read of a file returns one wrong bit. The file itself is intact.',
  },
  'misdirect-read': {
    targets: ['one'],
    detail: 'file',
    meaning: 'The next read of a file returns the wrong block. The file itself is intact.',
  },
  'lose-disk': {
    targets: ['one'],
    meaning: 'The machine restarts with an empty disk.',
  },
  'restore-disk': {
    targets: ['one'],
    meaning:
      'After `forMs`, the machine crashes and its whole disk reverts to its contents at the ' +
      'start of the step. The fault is skipped if the other nodes could not detect the ' +
      'rollback.',
  },
  'fail-read': {
    targets: ['one', 'all'],
    detail: 'file',
    meaning: 'The next read of a file fails with EIO. The file itself is intact.',
  },
  'fail-write': {
    targets: ['one', 'all'],
    detail: 'file',
    meaning: 'The next write fails with EIO. The process exits and is restarted.',
  },
  'fail-sync': {
    targets: ['one', 'all'],
    detail: 'file',
    meaning: 'The next fsync fails with EIO, and the data being synced is lost.',
  },
  'power-at': {
    targets: ['one', 'minority', 'all'],
    detail: 'number',
    meaning:
      'The machine loses power at its n-th disk operation from now, and restarts `forMs` later.',
  },
  'power-loop': {
    targets: ['one', 'minority', 'all'],
    detail: 'number',
    meaning:
      'The machine loses power, and does so again within n disk operations after each start, ' +
      'until `forMs` has passed.',
  },
  'spoil-majority': {
    targets: ['all'],
    detail: 'number',
    meaning:
      'The machines crash, and one committed entry of the n-th partition is corrupted in every ' +
      'copy on a majority of its replicas. This fault is used only in plans that cause more ' +
      'damage than quorate tolerates.',
  },
  'spoil-all': {
    targets: ['all'],
    detail: 'number',
    meaning:
      'Like `spoil-majority`, but on all replicas, so that no intact copy of the entry remains.',
  },
  'crash-client': {
    targets: ['client', 'all'],
    meaning:
      'The client is killed, and restarts with the same name as a new producer. The outcome of ' +
      'its unanswered requests is unknown.',
  },
  'pause-client': { targets: ['client', 'all'], meaning: "The client's process is frozen." },
  'jump-client-clock': {
    targets: ['client', 'all'],
    detail: 'signed',
    meaning:
      "The client's wall clock jumps by the given number of milliseconds, and jumps back when " +
      'the fault ends.',
  },
  'lose-requests': {
    targets: ['client', 'all'],
    meaning: "Half of the client's requests are lost, while its connection stays up.",
  },
  'lose-replies': {
    targets: ['client', 'all'],
    meaning: 'Half of the replies to the client are lost, while its connection stays up.',
  },
  'repeat-produces': {
    targets: ['client', 'all'],
    meaning: 'Half of the acknowledged writes arrive again up to 8 s later.',
  },
  'pause-reader': {
    targets: ['all'],
    meaning: 'The reader stops consuming the records that it has fetched.',
  },
  'repeat-settlements': {
    targets: ['client', 'all'],
    meaning: "Half of the client's `settle` and `session` requests arrive again up to 3 s later.",
  },
  'delay-settlements': {
    targets: ['client', 'all'],
    meaning: "Half of the client's `settle` requests are delayed by up to 1 s.",
  },
  'close-member': {
    targets: ['client', 'all'],
    meaning: "The client's consumers finish their handlers and leave. New ones join afterwards.",
  },
  'abort-member': {
    targets: ['client', 'all'],
    meaning: 'Like `close-member`, but without waiting for the handlers.',
  },
  'pause-member': { targets: ['client', 'all'], meaning: "The client's consumers are paused." },
  'pause-group': { targets: ['all'], meaning: 'All groups are paused in the cluster.' },
  'reset-group': {
    targets: ['all'],
    detail: 'number',
    optional: true,
    meaning:
      'All groups are rewound by the given number of milliseconds. Without a detail, they are ' +
      'reset to the earliest or the latest offset.',
  },
  'replay-letters': {
    targets: ['all'],
    meaning: 'All dead letters are replayed, with duplicate requests as if from two operators.',
  },
  'alter-topic': {
    targets: ['all'],
    meaning:
      'The topic is reconfigured to use small segments, and its `unsettled` option is toggled ' +
      'between `keep` and `expire`.',
  },
  'repeat-transactions': {
    targets: ['client', 'all'],
    meaning:
      "Half of the client's `transact` requests that were not refused arrive again up to 35 s " +
      'later.',
  },
  'delay-transactions': {
    targets: ['client', 'all'],
    meaning: "Half of the client's `transact` requests are delayed by up to 1 s.",
  },
  'delete-topic': {
    targets: ['all'],
    meaning: 'The second topic that transactions write to is deleted, and recreated afterwards.',
  },
  deploy: {
    targets: ['all'],
    detail: 'number',
    meaning:
      'As in a rolling deployment, one client after another replaces its consumers with ones ' +
      'that use the n-th version of the group settings.',
  },
  'add-member': {
    targets: ['client'],
    detail: 'number',
    meaning:
      'A consumer that uses the n-th version of the group settings joins each group, and ' +
      'leaves afterwards.',
  },
  'add-topic': {
    targets: ['all'],
    meaning:
      'A new topic is created whose name matches the topic pattern that consumers subscribe to.',
  },
  'remove-group': {
    targets: ['all'],
    meaning: 'All members close, their groups are removed, and the members join again.',
  },
  'park-records': { targets: ['all'], meaning: 'Unsettled records of all groups are parked.' },
  'forward-records': {
    targets: ['all'],
    meaning: 'Unsettled records of all groups are forwarded to another topic.',
  },
  'replay-parked': { targets: ['all'], meaning: 'Parked records of all groups are replayed.' },
  'drop-parked': { targets: ['all'], meaning: 'Parked records of all groups are dropped.' },
  degrade: { targets: ['all'], meaning: 'The cluster refuses sends to a topic of low importance.' },
  'add-node': { targets: ['all'], meaning: 'An operator adds an empty node to the cluster.' },
  'remove-node': { targets: ['one'], meaning: 'An operator removes the target from the cluster.' },
  'replace-node': {
    targets: ['one'],
    meaning:
      'The target loses its disk, and is replaced by a new incarnation of the node with an ' +
      'empty disk.',
  },
  'move-partition': {
    targets: ['one'],
    detail: 'number',
    meaning: 'An operator moves one replica of the n-th partition to the target.',
  },
  rebalance: {
    targets: ['all'],
    meaning: 'An operator spreads replicas and leaders evenly over the nodes.',
  },
} as const satisfies Readonly<Record<string, FaultRow>>

export type FaultName = keyof typeof faultTable

/** Matches a signed number with enough digits to express decades in milliseconds. */
const signed = /^[+-][1-9]\d{0,11}$/

/** Returns true if `detail` is valid for a step with this fault. */
export function isDetail(fault: FaultName, detail: unknown): boolean {
  const row: FaultRow = faultTable[fault]
  if (row.optional === true && detail === undefined) return true
  if (row.detail === 'signed') return typeof detail === 'string' && signed.test(detail)
  if (row.detail === undefined) return detail === undefined
  if (row.detail === 'message') return (messageNames as readonly unknown[]).includes(detail)
  if (row.detail === 'file') return (fileKinds as readonly unknown[]).includes(detail)
  return typeof detail === 'string' && /^[1-9]\d{0,3}$/.test(detail)
}

export const faultNames = Object.keys(faultTable) as readonly FaultName[]
