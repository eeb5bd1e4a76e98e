// Counts, during the run, how many times an offset is reported with two different values. This is only an
// early warning: ../checkers/check-history.ts checks the whole history at the end.

export class LiveLog {
  contradictions = 0
  readonly #values: string[][]

  constructor(partitions: number) {
    this.#values = Array.from({ length: partitions }, () => [])
  }

  saw(partition: number, offset: number, value: string): void {
    const values = this.#values[partition]!
    const known = values[offset]
    if (known === undefined) values[offset] = value
    else if (known !== value) this.contradictions += 1
  }
}
