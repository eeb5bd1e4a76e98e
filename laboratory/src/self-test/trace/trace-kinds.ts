// The kinds of lines in a trace, as its third column names them. cluster-tests/fault-plans.md explains
// how to read a trace. This file imports nothing, so that help texts can load it cheaply.

export const traceKindTable = {
  phase: 'the run enters its next phase',
  fault: 'a fault begins or ends, or something is damaged',
  elect: 'a node becomes the leader of a shard',
  commit: 'a node learns a new commit index of a shard',
  msg: 'a node receives a message from another node',
  disk: 'an operation that changes a disk completes or fails',
  log: 'a node logs an event that no other kind covers',
  send: 'a client sends a record',
  ack: 'a client learns the outcome of a send',
  call: 'a client receives the reply to a request other than a send',
  check: 'a check finds a violated guarantee',
} as const satisfies Readonly<Record<string, string>>

export type TraceKind = keyof typeof traceKindTable

export const traceKinds = Object.keys(traceKindTable) as readonly TraceKind[]

export function isTraceKind(name: string): name is TraceKind {
  return Object.hasOwn(traceKindTable, name)
}
