// The V8 flags of the processes that run simulations. A simulation creates many short-lived
// objects and buffers, and spreads its time over thousands of functions. With V8's defaults, a
// quarter of its CPU time goes to the threads that collect garbage and optimize code. The flags do
// not change what a simulation does. Real nodes never get them.

const flags = [
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  '--initial-old-space-size=256',
  '--external-memory-accounted-in-global-limit',
  '--invocation-count-for-turbofan=30000',
]

/** V8's flags are not a stable interface, and an unknown one ends the process, so they are given only to Node.js 26. */
export const simulatorFlags: readonly string[] = process.versions.node.startsWith('26.')
  ? flags
  : []
