// Checks that a quorum had fsynced a record before it was acknowledged. Each simulated disk reports
// the bytes that become durable, and the checker counts a record's copies at the moment of its ack.
// It trusts only the disks, never the nodes. surviving-copies.ts checks the same property by
// running recovery. Guarantee 1. Invariant 2.
import type { SimulatedDisk } from '../devices/simulated-disk.ts'
import { type AckedRecord, valueMark, valueMarks } from '../history/values.ts'

export class SyncedQuorum {
  /** How many acks have been checked. */
  checked = 0
  readonly violations: string[] = []
  readonly #quorum: number
  /** The disks that have an fsynced copy of each record, by the unique mark in its value. */
  readonly #copies = new Map<string, Set<string>>()

  constructor(replicas: number) {
    this.#quorum = Math.floor(replicas / 2) + 1
  }

  acked(send: AckedRecord): void {
    this.checked += 1
    const mark = valueMark(send.value)
    const disks = [...(this.#copies.get(mark) ?? [])]
    if (disks.length >= this.#quorum) return
    this.violations.push(
      `${mark} was acked at ${send.partition}@${send.offset} and is synced on ${disks.length} ` +
        `disks (${disks.join()}), not ${this.#quorum}`,
    )
  }

  watch(disk: SimulatedDisk): void {
    disk.onSynced((_path, _position, bytes) => this.#note(disk.name, bytes))
  }

  /**
   * Rereads a disk after its node has started, because starting fsyncs whatever the killed process had left
   * in the page cache.
   */
  opened(disk: SimulatedDisk, walFolder: string): void {
    const synced = disk.syncedView()
    for (const name of synced.listSync(walFolder)) {
      const file = synced.openSync(`${walFolder}/${name}`, 'read')
      const bytes = new Uint8Array(file.sizeSync())
      file.readSync(bytes, 0)
      this.#note(disk.name, bytes)
    }
  }

  #note(disk: string, bytes: Uint8Array): void {
    for (const mark of valueMarks(bytes)) {
      const disks = this.#copies.get(mark)
      if (disks === undefined) this.#copies.set(mark, new Set([disk]))
      else disks.add(disk)
    }
  }
}
