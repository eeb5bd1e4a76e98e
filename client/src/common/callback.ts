// The rules for functions that a program gives to the library to be called later: which kinds of
// function can work, and in which asynchronous context they run.
import { AsyncResource } from 'node:async_hooks'
import { invalid } from './arguments.ts'

/** Runs a function in a captured asynchronous context, and returns its result. */
export type InContext = <Result>(run: () => Result) => Result

/**
 * Captures the current asynchronous context, and returns a function that runs callbacks in it. A change that
 * one callback makes with `AsyncLocalStorage.enterWith` does not affect later callbacks.
 */
export function captureContext(): InContext {
  const captured = new AsyncResource('quorate.context')
  return (run) => captured.runInAsyncScope(inNewResource, undefined, run) as ReturnType<typeof run>
}

/** Before Node 24, `enterWith` changes the current `AsyncResource`, so each callback gets a new one. */
function inNewResource(run: () => unknown): unknown {
  return new AsyncResource('quorate.callback').runInAsyncScope(run)
}

/** Throws for a generator function. Calling one runs none of its body, which would look like success. */
export function refuseGenerator(name: string, callback: unknown): void {
  // The `toString` tag also identifies asynchronous generator functions, and generator functions that were
  // wrapped with `bind`.
  if (!Object.prototype.toString.call(callback).endsWith('GeneratorFunction]')) return
  throw invalid(`${name} is a generator function, whose body would never run: remove the *`)
}
