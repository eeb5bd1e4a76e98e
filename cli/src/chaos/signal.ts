// Handles Ctrl-C for the chaos commands. The first one asks the command to finish, and a later one ends the process
// immediately.

/** Signals within this interval count as one. Under npm, a Ctrl-C arrives twice: from the terminal and from npm. */
const sameSignalMs = 500

/** Returns a signal that aborts on the first SIGINT or SIGTERM. */
export function chaosInterruption(): AbortSignal {
  const controller = new AbortController()
  let firstMs = Number.NaN
  for (const name of ['SIGINT', 'SIGTERM'] as const) {
    process.on(name, () => {
      if (Number.isNaN(firstMs)) {
        firstMs = performance.now()
        controller.abort(new Error(`interrupted by ${name}`))
      } else if (performance.now() - firstMs > sameSignalMs) process.exit(1)
    })
  }
  return controller.signal
}
