// Chooses the most up-to-date version of one log, among the survivor's replicas and the earlier backups, and copies it.
// It compares logs as Raft's election does, so the winner has every committed entry that any of the others has.
import { decodeLogStart } from '@quorate/node/replication/log-start'
import { EntryType, type LogEntry } from '@quorate/node/storage/log/log-entry'
import { logBeginMark } from '@quorate/node/storage/log/log-view'
import { type BackupShard, isAhead, isSameMark } from '../files/manifest.ts'
import type { ShardWriter } from '../files/shard-writer.ts'
import type { LogOrigin } from '../replay/report.ts'
import type { SurvivingReplica } from './survivor.ts'

export interface FoundLog {
  readonly shard: BackupShard
  readonly origin: LogOrigin
}

export interface LogSources {
  readonly writer: ShardWriter
  readonly topic: string | undefined
  readonly node: string
  readonly replicas: readonly SurvivingReplica[]
  /** The newest version of the log in the backup directory, if there is one. */
  readonly earlier: FoundLog | undefined
  /** Returns true if the log refers to held records that lie before its start. */
  lacksHeldRecords(shard: BackupShard): boolean
  /** Called for each replica that is damaged, even if another source makes up for it. */
  damaged(replica: SurvivingReplica, reason: string): void
  copied(bytes: number): void
}

const runBytes = 1024 * 1024

/** Returns the best log that can be read, or undefined if there is no source at all. */
export function bestLog(sources: LogSources): FoundLog | undefined {
  const { writer, topic, node, earlier } = sources
  let best = earlier
  const damaged: { readonly replica: SurvivingReplica; readonly reason: string }[] = []
  for (const replica of sources.replicas) {
    // The replica wins a tie. The report then names the node as the source, which shows that the log is current.
    const isBehind = best !== undefined && isAhead(best.shard.end, replica.last)
    const { shard, fault } = isBehind ? {} : new ReplicaCopy(sources, replica).run()
    const reason = fault ?? replica.unknownTail
    if (reason !== undefined) damaged.push({ replica, reason: `on ${node}, ${reason}` })
    if (shard === undefined || (best !== undefined && isAhead(best.shard.end, shard.end))) continue
    if (reason === undefined || best === undefined || isAhead(shard.end, best.shard.end))
      best = {
        shard: withEarlierStart(shard, best),
        origin: { state: reason === undefined ? 'whole' : 'partial', node },
      }
  }
  for (const { replica, reason } of damaged) sources.damaged(replica, reason)
  const loss = damaged.find(({ replica }) => best === undefined || !replaces(best, replica))
  if (best === undefined) {
    if (loss === undefined) return undefined
    writer.begin(logBeginMark)
    return { shard: writer.finish(topic), origin: { state: 'missing', reason: loss.reason } }
  }
  writer.adopt(best.shard)
  const origin: LogOrigin = loss
    ? { ...best.origin, state: 'partial', reason: loss.reason }
    : best.origin
  return { shard: writer.finish(topic), origin }
}

/**
 * Returns `shard`, or another survivor's log if that has the same end and an earlier start. The additional entries may
 * be the only evidence of a torn transaction.
 */
function withEarlierStart(shard: BackupShard, other: FoundLog | undefined): BackupShard {
  if (other?.origin.node === undefined || !isSameMark(other.shard.end, shard.end)) return shard
  return other.shard.start.index < shard.start.index ? other.shard : shard
}

/**
 * Returns true if the log has everything that a damaged replica is known to have had. If that replica's end is unknown,
 * the log must also come from an intact replica, because an earlier backup may be much older.
 */
function replaces({ shard, origin }: FoundLog, { last, unknownTail }: SurvivingReplica): boolean {
  if (isAhead(last, shard.end)) return false
  return unknownTail === undefined || (origin.state === 'whole' && origin.node !== undefined)
}

interface Copied {
  /** The part of the log that could be read. It is absent if that part cannot be restored. */
  readonly shard?: BackupShard
  /** Why the log could not be read to its end. */
  readonly fault?: string
}

/** Copies one replica. Where it is damaged, the files of earlier backups fill the hole if they can. */
class ReplicaCopy {
  readonly #sources: LogSources
  readonly #writer: ShardWriter
  readonly #replica: SurvivingReplica
  /** The highest log start that a copied entry has announced. */
  #announcedStart = 0

  constructor(sources: LogSources, replica: SurvivingReplica) {
    this.#sources = sources
    this.#writer = sources.writer
    this.#replica = replica
  }

  run(): Copied {
    const [writer, replica] = [this.#writer, this.#replica]
    const { start, last } = replica
    if (!this.#begin())
      return { fault: `the state at its start is unreadable (${replica.fileOf(start.index)})` }
    do this.#copyReadable()
    while (writer.last.index < last.index && this.#skipDamage())
    const shard = writer.finish(this.#sources.topic)
    // A replica that was catching up from a snapshot may lack the entries that copied records forward.
    if (this.#announcedStart < shard.start.index && this.#sources.lacksHeldRecords(shard))
      return {
        fault: 'it lacks the copies of held or compacted records whose segments are deleted',
      }
    if (shard.end.index >= last.index) return { shard }
    const next = shard.end.index + 1
    return {
      shard,
      fault: `entry ${next} of ${last.index} is unreadable (${replica.fileOf(next)})`,
    }
  }

  /** Begins the log at the replica's start, or else at an earlier start from which stored files lead to the replica. */
  #begin(): boolean {
    const [writer, replica] = [this.#writer, this.#replica]
    if (writer.begin(replica.start)) return true
    if (replica.readState((bytes) => writer.writeState(bytes))) {
      writer.endState()
      return true
    }
    return [...writer.storedStarts(), logBeginMark].some(
      (start) => writer.begin(start) && this.#skipDamage(),
    )
  }

  #copyReadable(): void {
    let run: LogEntry[] = []
    let bytes = 0
    const flush = (): void => {
      this.#writer.append(run, this.#replica.segmentEnds)
      this.#sources.copied(bytes)
      run = []
      bytes = 0
    }
    for (const entry of this.#replica.entriesAfter(this.#writer.last)) {
      if (entry.type === EntryType.logStart)
        this.#announcedStart = Math.max(this.#announcedStart, decodeLogStart(entry.payload).index)
      run.push(entry)
      bytes += entry.sizeBytes
      if (bytes >= runBytes) flush()
    }
    flush()
  }

  /** Skips to the furthest stored position at which the replica continues. Returns false if there is none. */
  #skipDamage(): boolean {
    const [writer, replica] = [this.#writer, this.#replica]
    const reached = writer.last
    // The damage may lie inside a stored file, so the search must begin at the log start.
    writer.begin(writer.start)
    const mark = writer.storedMarks().find((each) => {
      if (each.index <= reached.index) return false
      const [next] = replica.entriesAfter(each)
      const isEnd = each.index === replica.last.index && each.term === replica.last.term
      return next !== undefined || isEnd || isSameMark(each, replica.start)
    })
    writer.skipTo(mark ?? reached)
    return mark !== undefined
  }
}
