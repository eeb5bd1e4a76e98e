// Measures the CPU time of a cluster's nodes and of everything else on the machine, because wall
// time means little on a busy machine. It needs Linux.
import { readFileSync } from 'node:fs'
import type { LocalNode } from '@quorate/cluster-tests'
import { cpuSeconds, pidsOf, tickSeconds } from './process-usage.ts'

export interface ProcessorTime {
  /** The CPU time of all nodes together. */
  readonly nodesSeconds: number
  /** What neither the nodes nor this process took, in percent of all cores. */
  readonly othersPercent: number
}

/** Starts measuring. A node started later counts in full, and one that has ended does not count. */
export function processorTime(nodes: readonly LocalNode[]): () => ProcessorTime {
  const used = cpuSeconds(pidsOf(nodes))
  const machineBefore = machineTicks()
  const ownBefore = ownSeconds()
  return () => {
    const nodesSeconds = used(pidsOf(nodes))
    const machine = machineTicks()
    const busySeconds = (machine.busy - machineBefore.busy) * tickSeconds
    const allSeconds = (machine.all - machineBefore.all) * tickSeconds
    const others = busySeconds - nodesSeconds - (ownSeconds() - ownBefore)
    return { nodesSeconds, othersPercent: Math.max(0, (100 * others) / allSeconds) }
  }
}

function ownSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

function machineTicks(): { readonly busy: number; readonly all: number } {
  const [line = ''] = readFileSync('/proc/stat', 'utf8').split('\n')
  // user, nice, system, idle, iowait, irq, softirq, steal; what follows is in user already.
  const ticks = line.trim().split(/\s+/).slice(1, 9).map(Number)
  const all = ticks.reduce((sum, each) => sum + each, 0)
  return { busy: all - ticks[3]! - ticks[4]!, all }
}
