// The probes of a node, including those of the Raft core and the actor runtime. A probe is a hook for simulations:
// `reached` counts how many times a rare branch is taken, and `provoke` lets a simulation force an unusual but legal
// choice. simulator/plan/probe-table.ts decides which choices a fault plan enables.
import { actorProbes, type ProbeOf, type ProbeTable } from '@quorate/actors'
import { raftProbes } from '@quorate/raft'

export const nodeProbes = {
  reached: {
    ...raftProbes.reached,
    ...actorProbes.reached,
    'replica.apply-read-outdated': 'entries that were read for applying belong to a replaced log',
    'partition.duplicate-answered': 'a batch sent again is answered from the producer table',
    'partition.duplicate-awaited': 'a batch sent again waits for the commit of its original',
    'partition.producer-fenced': 'a batch of an older epoch is refused',
    'partition.sequence-refused': 'a batch is refused because one before it is missing',
    'partition.producer-unknown': 'an unknown producer does not start at sequence 0',
    'partition.write-abandoned': 'a leader steps down with writes that may yet be committed',
    'partition.fetch-before-serving': 'a fetch waits for the first commit of its leader',
    'partition.retired-while-read': 'retention deletes records while a fetch reads them',
    'delivery.session-ended': 'an ended session costs a record an attempt',
    'delivery.answer-lost':
      'records are free again because their answer was lost with a connection',
    'delivery.isolated': 'a record that may crash its consumer goes to an otherwise idle member',
    'delivery.key-cut': 'a key has more unsettled records than a window allows for one key',
    'delivery.cut-inherited': 'a new window inherits keys whose records the previous one deferred',
    'delivery.window-full': 'a window has no room for the next record',
    'held.carried': 'held batches are rewritten, so that the start of the log can be deleted',
    'held.ended-while-copied':
      'a held batch is cancelled, replaced or dropped after it was read for copying',
    'held.commit-inherited': 'a new leader notifies participants of a commit by an earlier leader',
    'held.dropped-after-asking': 'a held batch is dropped because its coordinator has no commit',
    'metadata.outcome-unknown': 'the metadata leader steps down with a command in its log',
    'replicas.tombstone-obeyed': 'a replica is dropped because a committed entry says so',
    'replicas.deleted-while-made':
      'a topic is deleted while the files of its replica are being created',
    'replicas.amnesiac': 'a replica that was created here before has no files, or no term and vote',
    'mesh.peer-lost': 'a link broke and the peer refused another one',
    'mesh.item-refused-full': 'an item is refused because the send queue of its link is full',
    'storage.unproven-batch-kept':
      'the last batch of a WAL is rewritten, because nothing proves that it was synced',
    'storage.torn-batch-dropped': 'a partly written WAL batch is discarded',
    'storage.slot-mended': 'a slot of the hard state is written again from the other copy',
    'storage.record-lost': 'no copy of the term and vote of a replica is readable',
    'storage.write-again': 'a batch met a full disk and is written again in a new file',
    'storage.disk-full': 'records are refused because the disk is full',
    'storage.writable-again': 'a full disk has room again',
    'storage.copied-forward': 'entries that cannot move are written again into the newest WAL file',
    'storage.hole-filled': 'lost entries are on disk again, or could be read after all',
  },
  provoke: {
    ...raftProbes.provoke,
    ...actorProbes.provoke,
    'replica.completion-later': 'a storage completion reaches the Raft core one turn later',
    'replica.apply-later': 'committed entries are applied a turn later',
    'replica.checkpoint-now': 'a checkpoint is taken after a few entries',
    'replica.snapshot-instead':
      'a peer gets the snapshot at log start although the entries are there',
    'replica.transfer-unasked': 'a leader transfers its leadership for no reason',
    'partition.write-refused': 'a write is refused as if the partition were overloaded',
    'partition.propose-later': 'gathered writes enter the log a turn later',
    'partition.fetch-short': 'a fetch is answered with one batch',
    'partition.fetch-ends-early': 'a fetch without new records is answered after 1 ms',
    'delivery.move-late': 'dead letters stay in their partition until retention has run',
    'delivery.step-later': 'a step of a scan or of a move of dead letters waits for a later turn',
    'delivery.turn-short': 'delivery to a group runs out of time, and continues in the next turn',
    'delivery.window-tiny': 'a window holds a dozen records, and two of a key',
    'metadata.plan-later': 'the metadata leader postpones its next steps to a later tick',
    'membership.step-later': 'a membership change skips a tick',
    'membership.hand-over-left-out':
      'a leader that is being removed changes the membership without transferring leadership first',
    'mesh.frame-small': 'an item goes into a frame of its own',
    'mesh.outbox-full': 'a link with more than 1 KiB queued refuses an item',
    'mesh.link-reset': 'a working link is closed and reconnected',
    'storage.wal-batch-small': 'a WAL batch holds one request',
    'storage.wal-flush-later': 'the WAL gathers for one more turn',
    'storage.wal-file-early': 'a half-full WAL file is treated as full',
    'storage.move-early': 'entries move to a segment although their WAL file is not full',
    'storage.move-piece-small': 'entries move to their segment in writes of only a few blocks',
    'storage.cache-emptied': 'entries leave memory although there is room',
    'background.checkpoint': 'checkpoint maintenance fails',
    'background.clock': 'comparing the clocks of the nodes fails',
    'background.disk-space': 'checking the free disk space fails',
    'background.gossip': 'exchanging leaders and clock readings with peers fails',
    'background.metrics': 'reading a metric fails',
    'background.placement': 'planning the placement of replicas and leaders fails',
    'background.repair': 'repairing damaged ranges fails',
    'background.retention': 'applying retention fails',
    'background.scrub': 'checking stored files fails in the middle',
    'background.segments': 'moving entries to segments fails in the middle',
    'background.watch': 'checking for a stalled disk fails',
  },
} as const satisfies ProbeTable

export type NodeProbe = ProbeOf<typeof nodeProbes>
