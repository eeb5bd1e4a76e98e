// The actor that runs this node's replica of the metadata shard. All metadata requests and linearizable reads
// of the node pass through it: request-router.ts takes them to the leader, and metadata-leader.ts serves them
// while this replica leads. The actor has no rules of its own. machine.ts decides what a command does, and
// placement.ts where replicas go.

import type { Actor, ActorContext } from '@quorate/actors'
import { chunksOf, joinChunks, QuorateError } from '@quorate/protocol'
import type { ReplicaId, Role } from '@quorate/raft'
import { limits } from '../limits/limits.ts'
import { required } from '../observe/invariants.ts'
import { encodeLogStart } from '../replication/log-start.ts'
import type { DesiredConfiguration, ReplicasNow } from '../replication/places.ts'
import type { ReplicaMaintenance } from '../replication/replica-maintenance.ts'
import { ReplicaShell } from '../replication/replica-shell.ts'
import type { ShellOptions, ShellOwner } from '../replication/shell-owner.ts'
import type { StateReader } from '../replication/state-intake.ts'
import { EntryType, type LogEntry, metadataKey, metadataShard } from '../storage/log/log-entry.ts'
import type { FrozenState } from '../storage/storage.ts'
import type { SettingsChange } from './execution.ts'
import { sameSettings, settingsOf } from './group-settings.ts'
import { MetadataMachine, type MetadataResult } from './machine.ts'
import { MetadataLeader } from './metadata-leader.ts'
import type { MetadataMessage } from './metadata-message.ts'
import { MetadataReplacement } from './metadata-replacement.ts'
import { type MetadataForwarder, RequestRouter } from './request-router.ts'

/** How often a leader with waiting requests checks whether its leadership transfer has been abandoned. */
const transferPollMs = 50

export interface MetadataEvents {
  /**
   * Called after recovery, after a snapshot is installed, and after each batch of entries is applied.
   * `topicsChanged` is true if topics, placement or nodes may have changed.
   */
  applied(machine: MetadataMachine, topicsChanged: boolean): void
  leaderChanged(node: string | undefined, term: number): void
  retentionHeld(reason: string | undefined): void
  /** Called when this replica halts. The node keeps serving with the metadata it has, but sees no changes. */
  halted(reason: string): void
}

export interface MetadataActorOptions extends ShellOptions {
  readonly node: string
  readonly initial: () => MetadataMachine
  readonly forwarder: MetadataForwarder
  readonly events: MetadataEvents
  /** Returns the id of this node's metadata replica if it is lost and must be replaced. */
  lost(): number | undefined
  /** Called once the lost replica has been replaced. */
  replaced(): void
  /** Returns the other nodes of the cluster, as far as this node knows them. */
  peers(): readonly string[]
  /** Returns true if the node is reachable. New replicas are placed on such nodes if there are enough of them. */
  isUp(node: string): boolean
}

/** The retention of the metadata log. Nothing reads old commands, so only about one segment is kept. */
const retention = { retentionMs: -1, retentionBytes: limits.metadataSegmentBytes }

export class MetadataActor implements Actor<MetadataMessage>, ShellOwner<MetadataMachine> {
  readonly rule = retention
  readonly checkpointEntries = 1000
  readonly #options: MetadataActorOptions
  readonly #requests: RequestRouter
  #context!: ActorContext<MetadataMessage>
  #shell!: ReplicaShell<MetadataMachine>
  #leader: MetadataLeader | undefined
  /** Set while this node's lost replica is being replaced. */
  #replacement: MetadataReplacement | undefined
  #wakeAsked = false
  /** True if the batch of entries being applied has changed topics, placement or nodes. */
  #topicsChanged = false

  constructor(options: MetadataActorOptions) {
    this.#options = options
    this.#requests = new RequestRouter({
      node: options.node,
      forwarder: options.forwarder,
      leaderNode: () => this.#shell.host?.leaderNode,
      applied: () => this.#shell.machine?.applied.index ?? 0,
      nowMs: () => this.#context.clock.monotonicMs(),
      retryLater: (delayMs) => this.#context.setTimer('retry', delayMs, { type: 'retry' }),
      inTurn: (run) => this.#context.self.reply({ type: 'forwarded', run }),
      proposeHere: (request, deadlineMs, respond) => {
        if (this.#leader === undefined) respond({ error: notLeader() })
        else this.#leader.propose(request, deadlineMs, respond)
      },
      readHere: (respond) => {
        if (this.#leader === undefined) respond({ error: notLeader() })
        else this.#leader.read(respond)
      },
    })
  }

  started(context: ActorContext<MetadataMessage>): void {
    this.#context = context
    this.#shell = new ReplicaShell(metadataKey, this.#options, this, context)
    const lost = this.#options.lost()
    if (lost === undefined) this.#shell.recover()
    else this.#replace(lost)
  }

  #replace(replicaId: number): void {
    const { self } = this.#context
    const inTurn = (run: () => void) => self.reply({ type: 'forwarded', run })
    this.#shell.event('replica.amnesiac', { replica: replicaId })
    this.#replacement = new MetadataReplacement({
      ...this.#options,
      replicaId,
      replaced: () => {
        inTurn(() => {
          this.#options.replaced()
          this.#replacement = undefined
          this.#shell.recover()
        })
      },
      failed: ({ message }) => {
        inTurn(() => {
          this.#context.inspect('replacement', { message })
          this.#context.setTimer('replace', limits.registerRetryMs, { type: 'replace-lost' })
        })
      },
    })
    this.#replacement.ask()
  }

  stopped(): void {
    this.#shell.end()
    this.#leader?.close()
    this.#requests.close()
  }

  receive(message: MetadataMessage): void {
    switch (message.type) {
      case 'recovered':
        this.#shell.recovered(message)
        return
      case 'propose':
        this.#requests.propose(message.request, message.deadlineMs, message.respond)
        return
      case 'read':
        this.#requests.read(message.deadlineMs, message.respond)
        return
      case 'peer-propose': {
        const deadlineMs = this.#context.clock.monotonicMs() + message.withinMs
        if (this.#leader === undefined) message.respond({ error: notLeader() })
        else this.#leader.propose(message.request, deadlineMs, message.respond)
        return
      }
      case 'peer-read':
        if (this.#leader === undefined) message.respond({ error: notLeader() })
        else this.#leader.read(message.respond)
        return
      case 'forwarded':
        message.run()
        return
      case 'retry':
        this.#requests.retryDue()
        return
      case 'wake':
        this.#wakeAsked = false
        this.#requests.retry()
        return
      case 'health':
        message.respond(this.#shell.health())
        return
      case 'replace-lost':
        this.#replacement?.ask()
        return
      case 'propose-next':
        this.#leader?.proposeNext()
        return
      case 'transfer':
        this.transfer(message.to)
        return
      default:
        this.#shell.receive(message)
    }
  }

  // ── ShellOwner ─────────────────────────────────────────────────────────────────────────────

  emptyMachine(): MetadataMachine {
    return this.#options.initial()
  }

  /**
   * Returns a reader that buffers a whole snapshot before parsing it. The snapshot is one JSON text, whose size is
   * bounded by the limits on topics, groups and nodes.
   */
  stateReader(): StateReader<MetadataMachine> {
    const pieces: Uint8Array[] = []
    return {
      read: (bytes) => pieces.push(bytes),
      finish: () => MetadataMachine.restore(joinChunks(chunksOf(...pieces))),
    }
  }

  freeze(machine: MetadataMachine): FrozenState {
    return chunksOf(machine.snapshot())
  }

  restored(machine: MetadataMachine): void {
    this.#options.events.applied(machine, true)
    this.#wake()
  }

  begun(): void {}

  /** The metadata leader does not need to track the entries that the Raft host proposes. */
  proposed(): void {}

  preferred(): undefined {}

  get leading(): boolean {
    return this.#leader?.ready === true
  }

  desired(): DesiredConfiguration | undefined {
    return this.#shell.machine?.desiredOf(metadataShard)
  }

  transfer(to: ReplicaId): void {
    this.#shell.host?.step({ type: 'transfer', to })
  }

  changed(now: ReplicasNow, done: () => void): void {
    this.#leader?.replicasChanged(now, done)
  }

  applyEntry(machine: MetadataMachine, entry: LogEntry): MetadataResult {
    const result = machine.apply(entry)
    const { change } = result
    if (change?.kind !== 'groups-changed') {
      this.#topicsChanged ||= change !== undefined && change.kind !== 'node-changed'
    } else if (this.leading) for (const each of change.settings ?? []) this.#tell(machine, each)
    this.#leader?.applied(entry, result)
    return result
  }

  #tell(machine: MetadataMachine, { old, record }: SettingsChange): void {
    if (sameSettings(old, record)) return
    this.#shell.event('group.settings-changed', {
      consumerGroup: record.name,
      topic: required(machine.topicById(record.topicId), 'a topic outlives its groups').name,
      revision: record.revision,
      from: JSON.stringify(settingsOf(old)),
      to: JSON.stringify(settingsOf(record)),
    })
  }

  applied(): void {
    const topicsChanged = this.#topicsChanged
    this.#topicsChanged = false
    this.#options.events.applied(this.#shell.recoveredMachine, topicsChanged)
    this.#leader?.runApplied()
    if (topicsChanged && this.#leader !== undefined) this.#context.self.reply({ type: 'members' })
    this.#wake()
  }

  maintained(maintenance: ReplicaMaintenance): void {
    const host = this.#shell.recoveredHost
    if (this.#leader?.ready !== true) return
    this.#leader.plan()
    maintenance.lead({
      monotonicMs: this.#context.clock.monotonicMs(),
      wallMs: undefined,
      sinceLeaderMs: 0,
      proposeLogStart: (logStart) => {
        const run = host.draft()
        run.add(EntryType.logStart, encodeLogStart(logStart))
        host.propose(run)
      },
      transfer: () => {},
    })
  }

  retentionHeld(reason: string | undefined): void {
    this.#options.events.retentionHeld(reason)
  }

  roleChanged(role: Role, term: number, leader: ReplicaId): void {
    if (role === 'leader') {
      this.#shell.event('raft.leader-elected', { term })
      const { self } = this.#context
      this.#leader = new MetadataLeader({
        host: this.#shell.recoveredHost,
        machine: this.#shell.recoveredMachine,
        probe: this.#options.probe,
        isUp: (node) => this.#options.isUp(node),
        nowMs: () => this.#context.clock.monotonicMs(),
        background: (run) => this.#options.background.attempt('placement', run, metadataKey),
        proposeSoon: () => self.reply({ type: 'propose-next' }),
        proposeLater: () =>
          this.#context.setTimer('propose', transferPollMs, { type: 'propose-next' }),
      })
    } else {
      const closing = this.#leader
      this.#leader = undefined
      closing?.close()
    }
    this.#options.events.leaderChanged(this.#options.nodes.nodeOf(leader), term)
    this.#wake()
  }

  readReady(readId: number, index: number): void {
    this.#leader?.readReady(readId, index)
  }

  readRefused(readId: number): void {
    this.#leader?.readRefused(readId)
  }

  halted(reason: string): void {
    this.#leader?.close()
    this.#leader = undefined
    this.#shell.event('metadata.halted', { reason })
    this.#options.events.halted(reason)
  }

  /**
   * Schedules a retry of the waiting requests. A retry may propose an entry, which is not allowed during a Raft
   * step, so the actor sends itself a message.
   */
  #wake(): void {
    if (this.#wakeAsked || this.#requests.waiting === 0) return
    this.#wakeAsked = true
    this.#context.self.reply({ type: 'wake' })
  }
}

function notLeader(): QuorateError {
  return new QuorateError('QUORATE_NOT_LEADER', 'metadata')
}
