// Runs the containers of a pod without a container runtime. Each command gets the container's variables, user and
// volumes, in a root directory of its own. As in the image, that has the repository at /quorate. The shell and the
// other programs are those of this computer.
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { NetworkMachine } from '../private-network.ts'
import { type Container, type PodSpec, repository } from './chart.ts'

export interface PodPlace {
  readonly name: string
  /** The label that Kubernetes copies from the pod's machine. */
  readonly zone: string
  readonly machine: NetworkMachine
  /** A directory for the files of this pod. */
  readonly folder: string
  /** The directory of each volume, by the volume's name. */
  readonly volumes: Readonly<Record<string, string>>
  /** The directories that all pods have, by their paths in the container. */
  readonly shared: Readonly<Record<string, string>>
}

const quoted = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`

export class Pod {
  readonly place: PodPlace
  readonly spec: PodSpec
  /** What the containers have written to standard output. */
  output = ''
  /** The container that runs now, if any. */
  #running: { readonly container: Container; readonly child: ChildProcess } | undefined
  #scripts = 0

  constructor(spec: PodSpec, place: PodPlace) {
    this.spec = spec
    this.place = place
    mkdirSync(join(place.folder, 'root'), { recursive: true })
  }

  get runningContainer(): string | undefined {
    return this.#running?.container.name
  }

  /** Starts the containers in turn, each after the previous one has succeeded. */
  start([container, ...rest] = [...(this.spec.initContainers ?? []), ...this.spec.containers]) {
    if (container === undefined) return
    const child = this.place.machine.start(this.commandLine(container, container.command))
    this.#running = { container, child }
    child.stdout.on('data', (text) => {
      this.output += text
    })
    child.once('exit', (exitCode) => {
      this.#running = undefined
      if (exitCode === 0) this.start(rest)
    })
  }

  /** Does what `kubectl exec` does, and returns the standard output. `redirection` is shell syntax. */
  exec(name: string, command: readonly string[], redirection = ''): Promise<string> {
    const container = this.#running?.container
    if (container?.name !== name) throw new Error(`${this.place.name} does not run ${name}`)
    return this.place.machine.succeed(`${this.commandLine(container, command)} ${redirection}`)
  }

  /** Runs the preStop hook, sends SIGTERM, and demands that the container ends cleanly. */
  async terminate(): Promise<void> {
    const { container, child } = this.#running!
    const hook = container.lifecycle?.preStop.exec.command
    if (hook !== undefined) await this.exec(container.name, hook)
    child.kill('SIGTERM')
    expect(await once(child, 'exit'), this.place.machine.journal).toEqual([0, null])
  }

  async kill(): Promise<void> {
    const child = this.#running?.child
    if (child?.kill('SIGKILL')) await once(child, 'exit')
  }

  /** Returns a shell command that runs `command` in the container. */
  commandLine(container: Container, command: readonly string[]): string {
    const { folder, volumes, shared } = this.place
    const { runAsUser, runAsGroup } = this.spec.securityContext
    const bind = (source: string, path: string, isReadOnly: boolean) =>
      `mkdir -p .${path}; mount -n --bind ${isReadOnly ? '-o ro' : ''} ${quoted(source)} .${path}`
    const lines = [
      `mount -n -t tmpfs -o mode=755 root ${quoted(`${folder}/root`)}; cd ${quoted(`${folder}/root`)}`,
      'for name in usr bin sbin lib lib64; do',
      '  if [ -L /$name ]; then cp -P /$name .',
      '  elif [ -d /$name ]; then mkdir $name; mount -n --bind -o ro /$name $name; fi',
      'done',
      'mkdir dev proc image; mount -n --rbind /dev dev; mount -n --rbind /proc proc',
      `touch image/node; mount -n --bind -o ro ${quoted(process.execPath)} image/node`,
      'ln -s /quorate/node/bin/quorate.js image/quorate',
      bind(repository, '/quorate', true),
      ...Object.entries(shared).map(([path, source]) => bind(source, path, false)),
      ...container.volumeMounts.map(({ name, mountPath, readOnly = false }) =>
        bind(volumes[name]!, mountPath, readOnly),
      ),
      container.securityContext.readOnlyRootFilesystem ? 'mount -n -o remount,ro "$PWD"' : '',
      `exec chroot --userspec=${runAsUser}:${runAsGroup} --groups= . /usr/bin/env -i \\`,
      [...this.#variables(container), ...command].map(quoted).join(' '),
    ]
    this.#scripts += 1
    const script = join(folder, `command-${this.#scripts}`)
    writeFileSync(script, lines.join('\n'))
    return `unshare --mount sh -e ${quoted(script)}`
  }

  #variables({ env }: Container): string[] {
    const fields: Record<string, string> = {
      'metadata.name': this.place.name,
      "metadata.labels['topology.kubernetes.io/zone']": this.place.zone,
    }
    // The pods share their compiled code, because compiling it in each of them would double the test's CPU time.
    const variables = new Map([
      ['PATH', '/image:/usr/bin:/bin'],
      ['NODE_COMPILE_CACHE', '/compile-cache'],
    ])
    for (const { name, value = '', valueFrom } of env) {
      // Kubernetes replaces only references to earlier variables.
      const expanded = value.replace(/\$\((\w+)\)/g, (all, other) => variables.get(other) ?? all)
      variables.set(name, valueFrom ? fields[valueFrom.fieldRef.fieldPath]! : expanded)
    }
    return [...variables].map(([name, value]) => `${name}=${value}`)
  }
}
