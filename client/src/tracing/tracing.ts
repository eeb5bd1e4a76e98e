// Makes all of a client's calls into OpenTelemetry. Tracers, span processors and propagators are the program's code,
// so every call is guarded: if one throws, a span or a header may be missing, but the message is not affected. A client
// without the option `openTelemetry` has no `Tracing` object, and runs none of the code in this folder.
import { type ErrorCode, QuorateError, type RecordHeader } from '@quorate/protocol'
import { isGiven, shown } from '../common/arguments.ts'
import { captureContext, type InContext } from '../common/callback.ts'
import { errorText } from '../common/handler-errors.ts'
import { takeBytes } from '../records/bytes.ts'
import {
  type ApiSpan,
  type Attributes,
  type Context,
  errorStatus,
  missingFunction,
  type OpenTelemetryApi,
  spanKinds,
} from './api.ts'

/** What an operation has thrown. The wrapper is needed because a program can throw `undefined`. */
export interface Thrown {
  readonly thrown: unknown
}

export interface StartedSpan {
  readonly span: ApiSpan
  /** The context in which this span is the active one. */
  readonly context: Context
}

interface SpanStart {
  readonly attributes?: Attributes
  /** The context whose span is the parent. Default: the active context. */
  readonly parent?: Context | undefined
  readonly links?: readonly object[]
}

/** The client's settings for tracing. */
export interface TracingParts {
  /** Turns on tracing, like the option of `connect`. */
  readonly openTelemetry?: OpenTelemetryApi | undefined
  /** Wraps each call of the tracer and the propagator. A simulation uses it to let exporters use real timers and IO. */
  readonly aroundTracer?: InContext | undefined
  /** Reports warnings. By default they are discarded. */
  readonly warn?: ((code: ErrorCode, text: string) => void) | undefined
}

/**
 * Returns undefined if tracing is off. A wrong `openTelemetry` only causes a warning, because a program may pass a
 * whole configuration object to `connect` that uses this name for something else.
 */
export function tracingOf(parts: TracingParts): Tracing | undefined {
  const { openTelemetry, warn } = parts
  if (!isGiven(openTelemetry)) return undefined
  const missing = missingFunction(openTelemetry)
  if (missing === undefined) return new Tracing(openTelemetry, parts)
  warn?.(
    'QUORATE_INVALID_ARGUMENT',
    `connect: tracing is off, because openTelemetry is ${shown(openTelemetry)} and has no function ${missing}. ` +
      "Pass the whole module: import * as openTelemetry from '@opentelemetry/api'",
  )
  return undefined
}

/**
 * Captures the asynchronous context for the callbacks of a consumer or a producer. They outlive the request during which
 * they were registered, so they must not join its trace, or write its baggage into the records that they send.
 */
export function captureDetached(tracing: Tracing | undefined): InContext {
  const context = tracing?.detached()
  return tracing && context ? tracing.within(context, captureContext) : captureContext()
}

export class Tracing {
  readonly #api: OpenTelemetryApi
  readonly #around: InContext
  readonly #warn: TracingParts['warn']
  #hasWarned = false

  constructor(api: OpenTelemetryApi, { aroundTracer, warn }: TracingParts) {
    this.#api = api
    this.#around = aroundTracer ?? ((run) => run())
    this.#warn = warn
  }

  /** Starts the span `<operation> <topic>`. Returns undefined if the tracer throws. */
  start(
    operation: keyof typeof spanKinds,
    topic: string,
    { attributes, parent, links = [] }: SpanStart = {},
  ): StartedSpan | undefined {
    return this.#guarded(({ trace, context }) => {
      const options = {
        kind: spanKinds[operation],
        links,
        attributes: {
          'messaging.system': 'quorate',
          'messaging.operation.name': operation,
          'messaging.operation.type': operation,
          'messaging.destination.name': topic,
          ...attributes,
        },
      }
      const outer = parent ?? context.active()
      const span = trace.getTracer('quorate').startSpan(`${operation} ${topic}`, options, outer)
      return { span, context: trace.setSpan(outer, span) }
    })
  }

  /**
   * Ends a span in a microtask, so that span processors never run while the core is updating its state. The span
   * does not get the error's message, which may quote a value or a key.
   */
  end({ span }: StartedSpan, failure: Thrown | undefined, attributes?: Attributes): void {
    void Promise.resolve().then(() => {
      this.#guarded(() => {
        if (attributes !== undefined) span.setAttributes(attributes)
        if (failure === undefined) return
        span.setStatus({ code: errorStatus })
        span.setAttributes({ 'error.type': errorType(failure.thrown) })
      })
      this.#guarded(() => span.end())
    })
  }

  /**
   * Returns the headers with the span's context in place of any context that they had. Returns undefined if the
   * propagator writes nothing.
   */
  inject({ context }: StartedSpan, headers: readonly RecordHeader[]): RecordHeader[] | undefined {
    return this.#guarded(({ propagation }) => {
      const carrier: Record<string, unknown> = {}
      propagation.inject(context, carrier)
      const added = Object.entries(carrier).map(([key, value]) => ({
        key,
        value: takeBytes(`the propagator's header '${key}'`, value),
      }))
      if (added.length === 0) return undefined
      // Fields that the propagator has not written are removed too. An inherited `tracestate` would otherwise be
      // taken for part of the new context.
      return [...without(headers, [...propagation.fields(), ...Object.keys(carrier)]), ...added]
    })
  }

  /** Returns the headers without those that the propagator uses. */
  withoutContext(headers: readonly RecordHeader[]): readonly RecordHeader[] {
    return this.#guarded(({ propagation }) => without(headers, propagation.fields())) ?? headers
  }

  active(): Context | undefined {
    return this.#guarded(({ context }) => context.active())
  }

  /**
   * Returns the active context without anything that travels with a record: its span, its baggage, and the values of
   * other propagators. Those values cannot be removed one by one, so if there are any, the result is the empty context.
   */
  detached(): Context | undefined {
    return this.#guarded(({ trace, context, propagation, ROOT_CONTEXT }) => {
      const withoutSpan = trace.deleteSpan(context.active())
      const rest = propagation.deleteBaggage?.(withoutSpan) ?? withoutSpan
      const carrier = {}
      propagation.inject(rest, carrier)
      return Object.keys(carrier).length === 0 ? rest : (ROOT_CONTEXT ?? rest)
    })
  }

  /** Adds the context in a record's headers to `base`. `sender` identifies the producer span, if there is one. */
  extract(
    base: Context,
    headers: readonly RecordHeader[],
  ): { readonly context: Context; readonly sender: object | undefined } | undefined {
    return this.#guarded(({ trace, propagation }) => {
      const context = propagation.extract(base, headers, headerGetter)
      return { context, sender: trace.getSpanContext(context) }
    })
  }

  /** Calls `run` exactly once in this context, and returns or throws what it does, even if the context manager fails. */
  within<Result>(context: Context, run: () => Result): Result {
    let outcome: { readonly result: Result } | Thrown | undefined
    try {
      this.#api.context.with(context, () => {
        try {
          outcome ??= { result: run() }
        } catch (thrown) {
          outcome = { thrown }
        }
      })
    } catch (error) {
      this.#report(error)
    }
    outcome ??= { result: run() }
    if ('thrown' in outcome) throw outcome.thrown
    return outcome.result
  }

  #guarded<Result>(call: (api: OpenTelemetryApi) => Result): Result | undefined {
    try {
      return this.#around(() => call(this.#api))
    } catch (error) {
      this.#report(error)
      return undefined
    }
  }

  #report(error: unknown): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    const effect = 'Messages are not affected, but traces may be incomplete.'
    const text = `OpenTelemetry threw an error. ${effect} This client reports only the first one: ${errorText(error)}`
    this.#warn?.('QUORATE_INVALID_ARGUMENT', text)
  }
}

function without(headers: readonly RecordHeader[], names: readonly string[]): RecordHeader[] {
  const lowerCase = new Set(names.map((name) => name.toLowerCase()))
  return headers.filter(({ key }) => !lowerCase.has(key.toLowerCase()))
}

const decoder = new TextDecoder()

/** Reads headers for a propagator. It ignores case, because some NATS clients write `Traceparent`. */
const headerGetter = {
  keys: (headers: readonly RecordHeader[]): string[] => headers.map(({ key }) => key.toLowerCase()),
  get(headers: readonly RecordHeader[], name: string): string | undefined {
    const wanted = name.toLowerCase()
    const value = headers.filter(({ key }) => key.toLowerCase() === wanted).at(-1)?.value
    return isGiven(value) ? decoder.decode(value) : undefined
  },
}

/**
 * Returns the code of a `QuorateError`, the name or class of any other error, and `_OTHER` for a value that is not an
 * error.
 */
function errorType(thrown: unknown): string {
  if (thrown instanceof QuorateError) return thrown.code
  const { name, stack } = Object(thrown) as Partial<Error>
  if (typeof name !== 'string' || typeof stack !== 'string') return '_OTHER'
  return (name === 'Error' && (thrown as Error).constructor?.name) || name
}

/** The consumer span of one attempt. */
export class ProcessSpan {
  readonly #tracing: Tracing
  /** The span, or undefined once it has ended. */
  #started: StartedSpan | undefined
  #failure: Thrown | undefined

  constructor(tracing: Tracing, started: StartedSpan) {
    this.#tracing = tracing
    this.#started = started
  }

  /** Notes that a message of the attempt has failed. The span reports the first failure. */
  failed(thrown: unknown): void {
    this.#failure ??= { thrown }
  }

  end(): void {
    if (this.#started !== undefined) this.#tracing.end(this.#started, this.#failure)
    this.#started = undefined
  }
}
