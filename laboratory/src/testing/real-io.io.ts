// Detects when a simulated process uses a real timer, socket, file, clock or source of randomness, which would
// make its run irreproducible. Node's async hooks report timers and asynchronous IO, and real-entropy.io.ts
// reports clocks and randomness. Synchronous IO such as `readFileSync` is not detected. An `AsyncLocalStorage`
// identifies the process that made the call.
import { AsyncLocalStorage, createHook } from 'node:async_hooks'
import { watchEntropy } from './real-entropy.io.ts'
import { isOfPackage, nearestPlace } from './stack-place.ts'

/** Maps Node's resource types to their description in the error message. */
const kinds: Readonly<Record<string, string>> = {
  Timeout: 'a timer: use `sleep` from its context instead',
  Immediate: 'setImmediate: use `sleep(0)` from its context instead',
  FSREQCALLBACK: 'a file: use `store` from its context instead',
  FSREQPROMISE: 'a file: use `store` from its context instead',
  TCPCONNECTWRAP: 'a socket',
  TCPWRAP: 'a socket',
  TLSWRAP: 'a socket',
  UDPWRAP: 'a socket',
  PIPECONNECTWRAP: 'a socket',
  GETADDRINFOREQWRAP: 'a name look-up',
  QUERYWRAP: 'a name look-up',
  HTTPCLIENTREQUEST: 'an HTTP request',
  HTTPINCOMINGMESSAGE: 'an HTTP request',
  PROCESSWRAP: 'a child process',
  WORKER: 'a worker thread',
  RANDOMBYTESREQUEST: 'random bytes: use `random` from its context instead',
  HASHREQUEST: 'cryptography in another thread',
  PBKDF2REQUEST: 'cryptography in another thread',
  SCRYPTREQUEST: 'cryptography in another thread',
  ZLIB: 'compression in another thread',
}

interface Watched {
  readonly used: (what: string, where: string) => void
}

const watched = new AsyncLocalStorage<Watched | undefined>()
let enabled = false

/** Runs `start`, and calls `used` whenever it or its asynchronous work uses real IO, timers, clocks or randomness. */
export function watchRealIo(start: () => void, used: Watched['used']): void {
  if (!enabled) {
    enabled = true
    createHook({ init: (_id, kind, _trigger, resource) => noteResource(kind, resource) }).enable()
  }
  watchEntropy(noteEntropy)
  watched.run({ used }, start)
}

/** Runs `run` and its asynchronous work exempt from the checks of `watchRealIo`. */
export function unwatched<Result>(run: () => Result): Result {
  return watched.run(undefined, run)
}

/** The longest delay of a timer, about 25 days. A store gives it to Prisma's timeouts, which cannot be turned off. */
const neverMs = 2 ** 31 - 1

function noteResource(kind: string, resource: object): void {
  const what = kinds[kind]
  const watch = what === undefined ? undefined : watched.getStore()
  if (what === undefined || watch === undefined) return
  if (kind === 'Timeout' && Reflect.get(resource, '_idleTimeout') === neverMs) {
    // This timer cannot affect the run. A crashed process may never clear it, so it must not keep Node.js alive.
    queueMicrotask(() => (resource as NodeJS.Timeout).unref())
  } else if (kind === 'RANDOMBYTESREQUEST' && /randomUUID \(node:/.test(new Error().stack ?? '')) {
    // `randomUUID` refills its buffer synchronously, and installed packages may call it.
    noteEntropy(what)
  } else watch.used(what, placeOfCall() ?? 'an unknown place')
}

/**
 * Reports a use of the real clock or real randomness. Calls from installed packages are ignored, because they
 * often read the clock only for logging.
 */
function noteEntropy(what: string): void {
  const watch = watched.getStore()
  if (watch === undefined) return
  const where = placeOfCall()
  if (where !== undefined && !isOfPackage(where)) watch.used(what, where)
}

function placeOfCall(): string | undefined {
  return nearestPlace(new Error().stack ?? '')
}
