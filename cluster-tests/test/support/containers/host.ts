// A machine for container engines, made of Linux namespaces. It has its own network, processes and storage, and no
// connection to the outside. No image can be pulled there, so it builds a stand-in for the Dockerfile's base image from
// a minimal Debian, and npm installs from this computer's cache.
import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { type CommandResult, disownProcess, ownProcess, runCommand } from 'quorate/laboratory'
import { expect } from 'vitest'
import { containerPrograms, helmCommand } from '../needs.ts'
import { pathOf } from '../small-servers.ts'

const repository = resolve(import.meta.dirname, '../../../..')
const commandTimeoutMs = 900_000
const npmSetting = (name: string) =>
  execFileSync('npm', ['config', 'get', name], { encoding: 'utf8' }).trim()

/** The name of the stand-in for the Dockerfile's base image. Other stand-ins can start from it. */
export const baseImage = `docker.io/library/${/^FROM (\S+)/m.exec(readFileSync(join(repository, 'Dockerfile'), 'utf8'))![1]}`

export class ContainerHost {
  readonly #folder = mkdtempSync(join(tmpdir(), 'containers-'))
  /** The host's cgroups, below those of this process, so that its limits apply to the containers. Empty with cgroups v2. */
  readonly #cgroups = [
    ...readFileSync('/proc/self/cgroup', 'utf8').matchAll(/^\d+:(?:name=)?([^:]+):(.*)$/gm),
  ].map(([, name, own]) => join('/sys/fs/cgroup', name!, own!, basename(this.#folder)))
  /** The process that keeps the namespaces alive. All processes of the host end with it. */
  #holder!: ChildProcessWithoutNullStreams

  /** Creates the host, and the stand-in for the base image. The caller must close it. */
  static async open(): Promise<ContainerHost> {
    const host = new ContainerHost()
    try {
      await host.#isolate()
      await host.#importBaseImage()
      return host
    } catch (error) {
      await host.close()
      throw error
    }
  }

  /** Runs a script in a writable copy of the repository. `docker compose` talks to the host's Podman. */
  run(script: string): Promise<CommandResult> {
    const pid = this.#holder.pid
    const namespaces = ['--net', '--mount', '--uts', '--ipc', '--cgroup']
    const enter = `nsenter --target ${pid} ${namespaces.join(' ')} --pid=/proc/${pid}/ns/pid_for_children`
    const programs = [
      dirname(process.execPath),
      join(repository, 'node_modules/.bin'),
      join(containerPrograms, 'bin'),
      dirname(helmCommand()),
      '/usr/sbin:/usr/bin:/sbin:/bin',
    ]
    // An empty environment keeps the commands away from the engines and clusters of the person who runs the tests.
    const variables = [
      `PATH=${programs.join(':')}`,
      'HOME=/var/lib',
      'DOCKER_HOST=unix:///run/podman.sock',
      'DOCKER_BUILDKIT=0',
    ]
    const prelude = `cd ${this.#folder}/clone; docker() { "docker-$@"; }`
    const command = ['env', '-i', ...variables, 'bash', '-eo', 'pipefail', '-c']
    return runCommand('sh', [...this.#inCgroups(enter), ...command, `${prelude}\n${script}`], {
      timeoutMs: commandTimeoutMs,
    })
  }

  /** Runs a script, demands that it succeeds, and returns its standard output. */
  async succeed(script: string): Promise<string> {
    const { exitCode, stdout, stderr } = await this.run(script)
    expect(exitCode, `${script}\n${stdout}\n${stderr}`).toBe(0)
    return stdout
  }

  /** Writes a file into the copy of the repository. */
  write(name: string, text: string): void {
    writeFileSync(`/proc/${this.#holder.pid}/root${this.#folder}/clone/${name}`, text)
  }

  async close(): Promise<void> {
    this.#holder.stdin.end()
    if ((this.#holder.exitCode ?? this.#holder.signalCode) === null)
      await once(this.#holder, 'exit')
    disownProcess(this.#holder.pid!)
    for (const cgroup of this.#cgroups) execFileSync('find', [cgroup, '-type', 'd', '-delete'])
    execFileSync('rm', ['-rf', '--one-file-system', this.#folder])
  }

  /** Returns the arguments with which `sh` joins the host's cgroups, and runs `command` with any further arguments. */
  #inCgroups(command: string): string[] {
    const joins = this.#cgroups.map((cgroup) => `echo $$ >${cgroup}/cgroup.procs;`)
    return ['-ec', `${joins.join(' ')} exec ${command} "$@"`, 'sh']
  }

  async #isolate(): Promise<void> {
    for (const cgroup of this.#cgroups) {
      mkdirSync(cgroup)
      // A new cpuset has no processors and no memory until it is given some.
      for (const file of ['cpuset.cpus', 'cpuset.mems']) {
        const inherited = join(cgroup, '..', file)
        if (existsSync(inherited)) writeFileSync(join(cgroup, file), readFileSync(inherited))
      }
    }
    const cgroupFlag = this.#cgroups.length > 0 ? '--cgroup' : ''
    const unshare = `unshare --net --mount --uts --ipc ${cgroupFlag} --pid --mount-proc --kill-child catatonit -- sh`
    const script = [join(import.meta.dirname, 'isolate.sh'), repository, npmSetting('cache')]
    this.#holder = spawn('sh', [...this.#inCgroups(unshare), ...script], { cwd: this.#folder })
    ownProcess(this.#holder.pid!)
    this.#holder.stderr.pipe(process.stderr)
    await once(this.#holder.stdout, 'readable')
    expect(String(this.#holder.stdout.read())).toBe('ready\n')
  }

  /** Like the real image, the stand-in has Node.js and npm in /usr/local, and the user `node` with the id 1000. */
  async #importBaseImage(): Promise<void> {
    await this.succeed(`
      mkdir /var/tmp/base; cd /var/tmp/base
      tar -xf ${containerPrograms}/debian.tar
      cp ${process.execPath} usr/local/bin/node
      cp -r ${resolve(realpathSync(pathOf('npm')!), '../..')} usr/local/lib/npm
      ln -s ../lib/npm/bin/npm-cli.js usr/local/bin/npm
      printf 'offline=true\\ncache=/run/npm-cache\\nregistry=%s\\n' '${npmSetting('registry')}' >root/.npmrc
      chroot . useradd --uid 1000 --create-home node
      tar -c . | podman import --change ENV=PATH=/usr/local/bin:/usr/sbin:/usr/bin - ${baseImage}`)
  }
}
