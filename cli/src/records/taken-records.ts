// Tells the user which records `quorate consume --group` has acknowledged into a pipe. A program such as `head` reads
// more than it prints and discards the rest, and a pipe does not tell its writer which lines were used.
import { counted } from '@quorate/node/text/units'
import { shellWord } from '@quorate/protocol/private'

interface Taken {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** The most partitions for which the note has a command. */
const shownMax = 12

export class TakenRecords {
  #count = 0
  /** The record with the lowest offset in each partition. */
  readonly #first = new Map<string, Taken>()

  add({ topic, partition, offset }: Taken): void {
    this.#count += 1
    const name = `${topic}/${partition}`
    if (offset < (this.#first.get(name)?.offset ?? Infinity))
      this.#first.set(name, { topic, partition, offset })
  }

  /** Returns the lines for standard error, or nothing if no record was taken. `flags` select the cluster. */
  note(group: string, flags: string): string {
    if (this.#count === 0) return ''
    const commands = [...this.#first.values()].map(
      ({ topic, partition, offset }) =>
        `  quorate consume ${shellWord(topic)} --partition ${partition} --from ${offset}${flags}`,
    )
    const more = commands.splice(shownMax).length
    return [
      `note: acknowledged ${counted(this.#count, 'record')} for ${group}, whether or not the next program in the pipe has used every line. Use --max to take fewer. To print them again:`,
      ...commands,
      ...(more === 0 ? [] : [`  and likewise for ${counted(more, 'more partition')}`]),
      '',
    ].join('\n')
  }
}
