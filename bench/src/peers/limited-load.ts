// The part `disk` of the `peers` benchmark, which sends under load while each server's disk has a limited rate. On such a
// disk, the number of bytes that a system writes for each record decides its throughput.
import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { DiskTraffic, IoCgroups } from '../io-cgroups.ts'
import type { Figures } from './figures.ts'
import type { BenchmarkTopic } from './system.ts'
import { checkStored, sendAtRate, sendUnderLoad } from './workload.ts'

export interface LimitedDisk {
  /** The cgroups, to which the servers must have been added. */
  readonly cgroups: IoCgroups
  readonly bytesPerSecond: number
  /** A directory that is stored on the rate-limited disk. */
  readonly folder: string
}

const quietMs = 300
const settleMsMax = 20_000

/**
 * Sends for four times `seconds`. The rate leaves out the first quarter, in which a system can still postpone writes. The
 * bytes cover all records, and include what the servers write after the last acknowledgement.
 */
export async function sendOnLimitedDisk(
  topic: BenchmarkTopic,
  pids: readonly number[],
  disk: LimitedDisk,
  seconds: number,
): Promise<Figures> {
  const { cgroups } = disk
  const read = (): DiskTraffic[] => pids.map((pid) => cgroups.traffic(pid))
  // The first sends open connections and files, so they are not measured.
  const unmeasured = (await sendAtRate(topic, 1000, seconds / 4)).count
  await untilWritten(read, disk)
  const [before, deviceBefore] = [read(), cgroups.deviceWrittenBytes()]
  let acknowledged = 0
  const counted = { send: () => topic.send().then(() => (acknowledged += 1)) }
  const sampleAfter = async (delaySeconds: number) => {
    await sleep(1000 * delaySeconds)
    return { atSeconds: performance.now() / 1000, acknowledged, traffic: read() }
  }
  const limitedLoad = async () => {
    using _limit = cgroups.limit(pids, disk.bytesPerSecond)
    const samples = [sampleAfter(seconds), sampleAfter(4 * seconds)] as const
    return await Promise.all([...samples, sendUnderLoad(counted, 4 * seconds)])
  }
  const [first, last, records] = await limitedLoad()
  const atEnd = read()
  await untilWritten(read, disk)
  const [after, deviceAfter] = [read(), cgroups.deviceWrittenBytes()]
  await checkStored(topic, unmeasured + records)
  const windowSeconds = last.atSeconds - first.atSeconds
  return {
    limitedSends: (last.acknowledged - first.acknowledged) / windowSeconds,
    limitedWriteRate:
      Math.max(...growth(first.traffic, last.traffic, 'writtenBytes')) / 1e6 / windowSeconds,
    writtenPerRecord: sum(growth(before, after, 'writtenBytes')) / records,
    postponedPerRecord: sum(growth(atEnd, after, 'writtenBytes')) / records,
    readPerRecord: sum(growth(before, after, 'readBytes')) / records,
    devicePerRecord: (deviceAfter - deviceBefore) / records,
  }
}

/** Waits until the servers write less than 1 MB/s, and then has the kernel write what they left in the page cache. */
async function untilWritten(read: () => DiskTraffic[], { folder }: LimitedDisk): Promise<void> {
  for (let waitedMs = 0; waitedMs < settleMsMax; waitedMs += quietMs) {
    const before = read()
    await sleep(quietMs)
    if (sum(growth(before, read(), 'writtenBytes')) < 1000 * quietMs) break
  }
  await promisify(execFile)('sync', ['--file-system', folder])
}

/** Returns how much a counter has grown for each server. */
function growth(before: DiskTraffic[], after: DiskTraffic[], name: keyof DiskTraffic): number[] {
  return after.map((traffic, server) => traffic[name] - (before[server]?.[name] ?? 0))
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
