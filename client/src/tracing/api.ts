// Describes the part of `@opentelemetry/api` that the client uses. The program passes that package to `connect`, so
// neither the client's code nor its types depend on it. All of these functions exist since version 1.0.

/** An OpenTelemetry `Context`. The client only passes it from one function of the API to another. */
export interface Context {
  getValue(key: symbol): unknown
  setValue(key: symbol, value: unknown): Context
  deleteValue(key: symbol): Context
}

export type Attributes = Readonly<Record<string, string | number | boolean>>

export interface ApiSpan {
  setAttributes(attributes: object): unknown
  setStatus(status: { code: number }): unknown
  end(): void
}

/** Reads the headers of a record for a propagator. */
interface Getter {
  keys(carrier: object): string[]
  get(carrier: object, name: string): string | undefined
}

/** The module `@opentelemetry/api`, as `import * as openTelemetry from '@opentelemetry/api'` returns it. */
export interface OpenTelemetryApi {
  readonly ROOT_CONTEXT?: Context
  readonly trace: {
    getTracer(name: string): {
      startSpan(name: string, options: object, context: Context): ApiSpan
    }
    getSpanContext(context: Context): object | undefined
    setSpan(context: Context, span: ApiSpan): Context
    deleteSpan(context: Context): Context
  }
  readonly context: {
    active(): Context
    with(context: Context, run: () => void): unknown
  }
  readonly propagation: {
    inject(context: Context, carrier: object): void
    extract(context: Context, carrier: object, getter: Getter): Context
    fields(): string[]
    deleteBaggage?(context: Context): Context
  }
}

/** The values of the API's `SpanKind` and `SpanStatusCode.ERROR`. */
export const spanKinds = { send: 3, process: 4 } as const
export const errorStatus = 2

const functions = {
  trace: ['getTracer', 'getSpanContext', 'setSpan', 'deleteSpan'],
  context: ['active', 'with'],
  propagation: ['inject', 'extract', 'fields'],
} satisfies { [Part in 'trace' | 'context' | 'propagation']: (keyof OpenTelemetryApi[Part])[] }

/** Returns the name of the first function of the API that `given` lacks, or undefined if it has them all. */
export function missingFunction(given: unknown): string | undefined {
  for (const [part, names] of Object.entries(functions)) {
    const object = Object(Object(given)[part])
    const missing = names.find((name) => typeof object[name] !== 'function')
    if (missing !== undefined) return `${part}.${missing}`
  }
  return undefined
}
