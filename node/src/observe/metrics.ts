// The registry of the node's metrics, which renders them in the Prometheus text format. A value is either counted here
// or read from its owner during a scrape, which keeps hot paths cheap. Names start with `quorate_`, except for the
// standard `process_` metrics. The name of a counter ends with `_total`, and a name includes its unit, if it has one
// (`_seconds`, `_bytes`).

import { Histogram } from './histogram.ts'

export type Labels = Readonly<Record<string, string>>

export interface Sample {
  readonly value: number
  readonly labels?: Labels
}

/** The value of a metric, as one number or as one sample for each set of labels. */
type Samples = number | readonly Sample[]

/** Reads a metric during a scrape. A reading that visits every replica should be a generator, which may pause. */
export type ReadSamples = () => Samples | Generator<void, Samples, void>

export interface Counter {
  /** Increments the counter by `amount`, which defaults to 1 and must not be negative. */
  add(amount?: number): void
  readonly value: number
}

/** Reads the histograms of a metric during a scrape, one for each set of labels. */
export type ReadHistograms = () => readonly {
  readonly histogram: Histogram
  readonly labels?: Labels
}[]

type Family =
  | { readonly kind: 'counter' | 'gauge'; readonly help: string; readonly sources: ReadSamples[] }
  | { readonly kind: 'histogram'; readonly help: string; readonly sources: ReadHistograms[] }

const metricName = /^(?:quorate|process)_[a-z][a-z0-9_]*$/
const labelName = /^[a-z][a-z0-9_]*$/
/** The characters that must be escaped in a help text, and in the value of a label. */
const helpSpecials = /[\\\n]/g
const labelSpecials = /[\\\n"]/g

/** The number of samples of one family after which rendering may pause. */
const stepSamples = 200

export class Metrics {
  readonly #families = new Map<string, Family>()
  readonly #guard: (run: () => void) => void
  #scrapes = 0

  /**
   * Each metric family is read inside a call of `guard`, which can catch an exception so that the other families are
   * still rendered.
   */
  constructor(guard: (run: () => void) => void = (run) => run()) {
    this.#guard = guard
  }

  /** Creates a counter. The same name may be registered again with other labels. */
  counter(name: string, help: string, labels: Labels = {}): Counter {
    let value = 0
    this.counterRead(name, help, () => [{ value, labels }])
    return {
      add: (amount = 1) => {
        value += amount
      },
      get value() {
        return value
      },
    }
  }

  /**
   * Registers a counter whose value is obtained from `read` at each scrape. The value must never decrease while the
   * process runs.
   */
  counterRead(name: string, help: string, read: ReadSamples): void {
    if (!name.endsWith('_total')) throw new Error(`counter ${name} must end in _total`)
    this.#sources(name, help, 'counter').push(read)
  }

  gauge(name: string, help: string, read: ReadSamples): void {
    this.#sources(name, help, 'gauge').push(read)
  }

  /** Creates a histogram. `boundaries` are increasing, inclusive upper bounds; `+Inf` is implied. */
  histogram(
    name: string,
    help: string,
    boundaries: readonly number[],
    labels: Labels = {},
  ): Histogram {
    const histogram = new Histogram(boundaries)
    checkedLabels(labels)
    this.histogramRead(name, help, () => [{ histogram, labels }])
    return histogram
  }

  /** Registers histograms that their owner keeps. All histograms of one name must have the same bounds. */
  histogramRead(name: string, help: string, read: ReadHistograms): void {
    const family = this.#families.get(name) ?? { kind: 'histogram', help, sources: [] }
    if (family.kind !== 'histogram') {
      throw new Error(`${name} is registered already, as a ${family.kind}`)
    }
    this.#register(name, family)
    family.sources.push(read)
  }

  /** Caches `read` for one scrape, so that several metrics share one consistent reading. */
  onceInScrape<Value>(read: () => Value): () => Value {
    let kept: { readonly scrape: number; readonly value: Value } | undefined
    return () => {
      if (kept?.scrape !== this.#scrapes) kept = { scrape: this.#scrapes, value: read() }
      return kept.value
    }
  }

  /** Renders all metrics in the Prometheus text format 0.0.4, sorted by name. */
  render(): string {
    const steps = this.renderInSteps()
    for (;;) {
      const step = steps.next()
      if (step.done) return step.value
    }
  }

  /** Works like `render`, but may yield to the event loop, because dozens of metrics read every replica of the node. */
  *renderInSteps(): Generator<void, string, void> {
    this.#scrapes += 1
    let text = ''
    for (const name of [...this.#families.keys()].sort()) {
      const steps = renderFamily(name, this.#families.get(name)!)
      for (let isDone = false; !isDone; yield) {
        // A family that throws is left out.
        isDone = true
        this.#guard(() => {
          const step = steps.next()
          if (step.done) text += step.value
          else isDone = false
        })
      }
    }
    return text
  }

  #sources(name: string, help: string, kind: 'counter' | 'gauge'): ReadSamples[] {
    const family = this.#families.get(name) ?? { kind, help, sources: [] }
    if (family.kind !== kind) throw new Error(`${name} is registered already, as a ${family.kind}`)
    this.#register(name, family)
    return family.sources as ReadSamples[]
  }

  #register(name: string, family: Family): void {
    if (!metricName.test(name)) throw new Error(`${name} is not a valid metric name`)
    this.#families.set(name, family)
  }
}

/** The HTTP content type of the text that `Metrics.render` returns. */
export const metricsContentType = 'text/plain; version=0.0.4; charset=utf-8'

function* renderFamily(name: string, family: Family): Generator<void, string, void> {
  let text = `# HELP ${name} ${escaped(family.help, helpSpecials)}\n# TYPE ${name} ${family.kind}\n`
  if (family.kind === 'histogram') {
    for (const { histogram, labels } of family.sources.flatMap((read) => read())) {
      text += renderHistogram(name, labelText(labels), histogram)
    }
    return text
  }
  for (const read of family.sources) {
    const reading = read()
    const samples = typeof reading === 'object' && 'next' in reading ? yield* reading : reading
    if (typeof samples === 'number') text += line(name, '', samples)
    else {
      for (const [at, { value, labels }] of samples.entries()) {
        text += line(name, labelText(labels), value)
        if ((at + 1) % stepSamples === 0) yield
      }
    }
  }
  return text
}

function renderHistogram(name: string, labels: string, { bounds, counts, sum }: Histogram): string {
  let text = ''
  let below = 0
  for (const [index, count] of counts.entries()) {
    below += count
    const bound = `le="${number(bounds[index] ?? Infinity)}"`
    text += line(`${name}_bucket`, labels === '' ? bound : `${labels},${bound}`, below)
  }
  return text + line(`${name}_sum`, labels, sum) + line(`${name}_count`, labels, below)
}

function line(name: string, labels: string, value: number): string {
  return `${name}${labels === '' ? '' : `{${labels}}`} ${number(value)}\n`
}

/** Formats labels as they stand between the braces of a sample. */
function labelText(labels: Labels = {}): string {
  return Object.entries(checkedLabels(labels))
    .map(([key, text]) => `${key}="${escaped(text, labelSpecials)}"`)
    .join(',')
}

function checkedLabels(labels: Labels): Labels {
  for (const key of Object.keys(labels)) {
    if (!labelName.test(key)) throw new Error(`${key} is not a valid label name`)
  }
  return labels
}

function number(value: number): string {
  if (value === Infinity) return '+Inf'
  return value === -Infinity ? '-Inf' : String(value)
}

function escaped(text: string, specials: RegExp): string {
  if (text.search(specials) === -1) return text
  return text.replace(specials, (special) => (special === '\n' ? '\\n' : `\\${special}`))
}
