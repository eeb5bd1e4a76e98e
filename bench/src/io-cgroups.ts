// Limits and counts the disk traffic of each server with a Linux cgroup, as if it had a cloud volume of its own. It uses
// the `blkio` controller of cgroup v1 or the `io` controller of cgroup v2, whichever the system has.
import { existsSync, mkdirSync, readFileSync, rmdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { withChildren } from './process-usage.ts'

export interface DiskTraffic {
  readonly writtenBytes: number
  readonly readBytes: number
}

/** Says where cgroups can be created, and how the files of their version are written and read. */
export interface IoController {
  readonly version: 1 | 2
  /** The cgroup below which the new ones are created. */
  readonly parent: string
  /** The cgroup of this process, in which the servers start. */
  readonly own: string
  /** Returns the text for each file that sets a limit. A rate of undefined removes the limit. */
  limitFiles(device: string, bytesPerSecond: number | undefined): Record<string, string>
  traffic(cgroup: string, device: string): DiskTraffic
}

const advice =
  'It needs root on Linux, with the io controller of cgroup v2 or the blkio controller of cgroup v1.'
const sectorBytes = 512

/** Finds the controller from the text of /proc/self/cgroup and the folder in which cgroups are mounted. */
export function findIoController(membership: string, root: string): IoController {
  const version1 = /^\d+:blkio:(.*)$/m.exec(membership)?.[1]
  if (version1 !== undefined) {
    // A container without a cgroup namespace has its own cgroup mounted as the root.
    const nested = join(root, 'blkio', version1)
    return blkioController(existsSync(nested) ? nested : join(root, 'blkio'))
  }
  const version2 = /^0::(.*)$/m.exec(membership)?.[1] ?? '/'
  // Except for the root, a cgroup with processes cannot pass a controller to its children, so an ancestor must do that.
  for (let path = version2; ; path = dirname(path)) {
    const file = join(root, path, 'cgroup.subtree_control')
    if (existsSync(file) && readFileSync(file, 'utf8').split(/\s/).includes('io')) {
      return ioController(join(root, path), join(root, version2))
    }
    if (path === dirname(path)) break
  }
  throw new Error(
    `The benchmark cannot limit the disk, because no cgroup offers a controller for it. ${advice} ` +
      `With cgroup v2, enable it with \`echo +io >${join(root, 'cgroup.subtree_control')}\`.`,
  )
}

function blkioController(own: string): IoController {
  return {
    version: 1,
    parent: own,
    own,
    limitFiles: (device, rate = 0) => ({
      'blkio.throttle.read_bps_device': `${device} ${rate}`,
      'blkio.throttle.write_bps_device': `${device} ${rate}`,
    }),
    traffic(cgroup, device) {
      const text = readFileSync(join(cgroup, 'blkio.throttle.io_service_bytes'), 'utf8')
      return {
        writtenBytes: numberAfter(`^${device} Write `, text),
        readBytes: numberAfter(`^${device} Read `, text),
      }
    },
  }
}

function ioController(parent: string, own: string): IoController {
  return {
    version: 2,
    parent,
    own,
    limitFiles: (device, rate) => ({
      'io.max': `${device} rbps=${rate ?? 'max'} wbps=${rate ?? 'max'}`,
    }),
    traffic(cgroup, device) {
      const text = readFileSync(join(cgroup, 'io.stat'), 'utf8')
      return {
        writtenBytes: numberAfter(`^${device} .*\\bwbytes=`, text),
        readBytes: numberAfter(`^${device} .*\\brbytes=`, text),
      }
    },
  }
}

/** Returns 0 if there is no match, because the kernel lists a device only after its first use. */
function numberAfter(pattern: string, text: string): number {
  return Number(new RegExp(`${pattern}(\\d+)`, 'm').exec(text)?.[1] ?? 0)
}

/** Returns `MAJOR:MINOR` of the disk that holds `folder`. Limits apply to whole disks, and not to partitions. */
export function diskOf(folder: string): string {
  const { dev } = statSync(folder, { bigint: true })
  const device = `${(dev >> 8n) & 0xfffn}:${(dev & 0xffn) | ((dev >> 12n) & 0xfff00n)}`
  const entry = `/sys/dev/block/${device}`
  if (!existsSync(entry)) {
    throw new Error(
      `The benchmark cannot limit the disk, because ${folder} is not directly on a block device. ` +
        'Set TMPDIR to a directory on ext4 or XFS.',
    )
  }
  // `join` would remove the `..` before the kernel follows the link.
  return existsSync(`${entry}/partition`) ? readFileSync(`${entry}/../dev`, 'utf8').trim() : device
}

/** The cgroups of all servers in one run. Disposing of it, or the end of this process, removes them. */
export class IoCgroups implements Disposable {
  readonly #device: string
  readonly #controller: IoController
  /** The path of each server's cgroup, by the server's process id. */
  readonly #paths = new Map<number, string>()
  readonly #onExit = (): void => this[Symbol.dispose]()

  /** Throws an error that says what is missing if the disk that holds `folder` cannot be limited. */
  constructor(folder: string) {
    const membership = existsSync('/proc/self/cgroup') ? readFileSync('/proc/self/cgroup') : ''
    this.#controller = findIoController(String(membership), '/sys/fs/cgroup')
    this.#device = diskOf(folder)
    try {
      rmdirSync(this.#create('trial'))
    } catch (cause) {
      const reason = (cause as Error).message
      throw new Error(`The benchmark cannot limit the disk (${reason}). ${advice}`, { cause })
    }
    process.on('exit', this.#onExit)
  }

  get version(): 1 | 2 {
    return this.#controller.version
  }

  /** Moves each server with its children into a cgroup of its own, which has no limit yet. */
  add(pids: readonly number[]): void {
    for (const pid of pids.filter((each) => !this.#paths.has(each))) {
      const path = this.#create(String(pid))
      this.#paths.set(pid, path)
      for (const member of withChildren([pid])) moveProcess(member, path)
    }
  }

  /** Limits the reads and, separately, the writes of each server until the result is disposed of. */
  limit(pids: readonly number[], bytesPerSecond: number): Disposable {
    const setAll = (rate: number | undefined): void => {
      for (const pid of pids) this.#setLimit(this.#pathOf(pid), rate)
    }
    setAll(Math.ceil(bytesPerSecond))
    return { [Symbol.dispose]: () => setAll(undefined) }
  }

  /** Returns the bytes that a server has sent to the device and read from it since it was added. */
  traffic(pid: number): DiskTraffic {
    return this.#controller.traffic(this.#pathOf(pid), this.#device)
  }

  /** Returns the bytes that the kernel and all processes of the machine have written to the device. */
  deviceWrittenBytes(): number {
    const fields = readFileSync(`/sys/dev/block/${this.#device}/stat`, 'utf8').trim().split(/\s+/)
    return sectorBytes * Number(fields[6])
  }

  [Symbol.dispose](): void {
    process.off('exit', this.#onExit)
    for (const path of this.#paths.values()) this.#remove(path)
    this.#paths.clear()
  }

  #pathOf(pid: number): string {
    const path = this.#paths.get(pid)
    if (path === undefined) throw new Error(`The process ${pid} has no cgroup.`)
    return path
  }

  #create(name: string): string {
    const path = join(this.#controller.parent, `quorate-bench-${process.pid}-${name}`)
    mkdirSync(path)
    try {
      // cgroup v1 counts a device's bytes only after a limit has been set for that device.
      this.#setLimit(path, Number.MAX_SAFE_INTEGER)
      this.#setLimit(path, undefined)
    } catch (error) {
      rmdirSync(path)
      throw error
    }
    return path
  }

  #setLimit(path: string, bytesPerSecond: number | undefined): void {
    const files = this.#controller.limitFiles(this.#device, bytesPerSecond)
    for (const [file, text] of Object.entries(files)) {
      writeFileSync(join(path, file), text, { flag: 'r+' })
    }
  }

  /** A process that is exiting cannot be moved, so this waits for it. It blocks, because an `exit` handler must. */
  #remove(path: string): void {
    const untilMs = performance.now() + 10_000
    for (;;) {
      const members = readFileSync(join(path, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? []
      for (const pid of members) moveProcess(Number(pid), this.#controller.own)
      try {
        rmdirSync(path)
        return
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EBUSY' || performance.now() > untilMs)
          throw error
      }
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
    }
  }
}

function moveProcess(pid: number, cgroup: string): void {
  try {
    writeFileSync(join(cgroup, 'cgroup.procs'), String(pid))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}
