// The actor that polls the free space of the data directory's volume. When it falls below the
// configured reserve, new records are refused, so that votes, checkpoints, repairs and records
// already admitted still have room. Each writer handles a completely full disk by itself.
import type { Actor, ActorContext } from '@quorate/actors'
import { mayFail } from '../../observe/background-work.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { Disk, DiskError } from './disk.ts'

export type DiskSpaceMessage =
  | { readonly type: 'tick' }
  | {
      readonly type: 'found'
      readonly error: DiskError | undefined
      readonly bytes: number
      readonly totalBytes?: number | undefined
    }
  | { readonly type: 'close'; readonly done: () => void }

export interface DiskSpaceOptions {
  readonly disk: Disk
  readonly folder: string
  /** The free space below which records are refused. 0 turns the check off. */
  readonly reserveBytes: number
  /** Returns the bytes that storage is about to write for records that it already has. They count as used. */
  readonly dueBytes: () => number
  readonly everyMs: number
  readonly belowReserve: (below: boolean) => void
  /** Receives the free space after each successful measurement, and the size of the volume if it is known. */
  readonly found: (freeBytes: number, totalBytes: number | undefined) => void
  /** Called before each measurement, for other checks of the data directory that are due equally often. */
  readonly ticked?: () => void
  readonly probe: NodeProbe
}

/**
 * Once records are being refused, free space must reach this multiple of the reserve before they
 * are accepted again. This avoids flapping.
 */
const resumeFactor = 1.25

export class DiskSpaceActor implements Actor<DiskSpaceMessage> {
  readonly #options: DiskSpaceOptions
  #below = false
  #measuring = false
  #closing: (() => void) | undefined
  #context!: ActorContext<DiskSpaceMessage>

  constructor(options: DiskSpaceOptions) {
    this.#options = options
  }

  started(context: ActorContext<DiskSpaceMessage>): void {
    this.#context = context
    this.#tick()
  }

  stopped(): void {
    this.#close()
  }

  receive(message: DiskSpaceMessage): void {
    switch (message.type) {
      case 'tick':
        this.#tick()
        return
      case 'found':
        // Ignore a measurement that this actor requested before it failed and was restarted.
        if (!this.#measuring) return
        this.#measuring = false
        if (message.error === undefined) this.#found(message.bytes, message.totalBytes)
        if (this.#closing === undefined) this.#later()
        else this.#close()
        return
      case 'close':
        this.#closing = message.done
        this.#context.cancelTimer('tick')
        if (!this.#measuring) this.#close()
        return
    }
  }

  #close(): void {
    const done = this.#closing
    this.#closing = undefined
    done?.()
  }

  #tick(): void {
    mayFail(this.#options.probe, 'disk-space')
    this.#options.ticked?.()
    this.#measuring = true
    const { disk, folder } = this.#options
    const { self } = this.#context
    disk.freeBytes(folder, (error, bytes, totalBytes) =>
      self.reply({ type: 'found', error, bytes, totalBytes }),
    )
  }

  #found(bytes: number, totalBytes: number | undefined): void {
    this.#options.found(bytes, totalBytes)
    const { reserveBytes, dueBytes } = this.#options
    this.#below = Math.max(0, bytes - dueBytes()) < reserveBytes * (this.#below ? resumeFactor : 1)
    this.#options.belowReserve(this.#below)
  }

  #later(): void {
    this.#context.setTimer('tick', this.#options.everyMs, { type: 'tick' })
  }
}
