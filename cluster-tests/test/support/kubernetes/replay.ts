// Stands in for Kubernetes, so that a test can follow docs/operating/kubernetes.md word for word. It carries out the
// page's `helm` and `kubectl` lines on the manifests that Helm renders, and gives other lines to a shell. Each pod has
// a network namespace of its own. It schedules nothing, and restarts no container.
import { chownSync, copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { NetworkMachine } from '../private-network.ts'
import { helm, type Manifest, manifestsIn, ofKind, type PodSpec } from './chart.ts'
import { Pod } from './pod.ts'

const podsMax = 4
const user = 1000

export class KubernetesReplay {
  readonly pods = new Map<string, Pod>()
  readonly #folder: string
  /** The first machine runs jobs, and the others run the pods of the StatefulSet in order. */
  readonly #machines: readonly [NetworkMachine, ...NetworkMachine[]]
  #manifests: readonly Manifest[] = []
  /** The operator's shell runs where the forwarded port is, but it cannot resolve the names of the pods. */
  #desk: NetworkMachine
  readonly #exports: string[] = []
  /** The number of times that each claim was deleted. A running pod keeps its volume, and the next gets a new one. */
  readonly #deletions = new Map<string, number>()
  #createdPods = 0

  private constructor(folder: string, machines: [NetworkMachine, ...NetworkMachine[]]) {
    this.#folder = folder
    this.#machines = machines
    this.#desk = machines[0]
    writeFileSync(join(this.#volume('etc'), 'nsswitch.conf'), 'hosts: files\n')
  }

  /** The operator's files are in `folder`. */
  static async open(folder: string): Promise<KubernetesReplay> {
    return new KubernetesReplay(folder, await NetworkMachine.network(folder, podsMax))
  }

  /** Runs the lines of a block of the page, and returns the output of the last one. */
  async paste(block: string): Promise<string> {
    let output: unknown
    for (const line of block
      .replaceAll(/\\\n\s*/g, '')
      .trim()
      .split('\n')) {
      output = await this.#run(
        line
          .trim()
          .replace(' -n default ', ' ')
          .replaceAll(' /backups/', ` ${this.#volume('nfs')}/`),
      )
    }
    return String(output ?? '')
  }

  /** Runs a program in a pod that has the settings of the backup job, and returns its standard output. */
  runJob(command?: readonly string[]): Promise<string> {
    const { spec } = ofKind(this.#manifests, 'CronJob')[0]!.spec.jobTemplate.spec.template
    const [machine] = this.#machines
    const container = spec.containers[0]!
    const pod = this.#newPod('job', spec, machine, '')
    return machine.succeed(pod.commandLine(container, command ?? container.command))
  }

  #run(line: string): unknown {
    const steps: [RegExp, (...parts: string[]) => unknown][] = [
      [/^helm (?:install|upgrade) (.*)/, (words) => this.#apply(words.split(' '))],
      [/^helm uninstall /, () => this.#scale(0)],
      [
        /^kubectl exec -i (\S+)(?: -c (\S+))? -- (.*) (< \S+)$/,
        (pod, container = 'node', command = '', input = '') =>
          this.#pod(pod).exec(container, command.split(' '), input),
      ],
      [/^kubectl rollout status statefulset\//, () => this.#untilReady()],
      [/^kubectl wait --for=condition=ready pod\/\S+-0 /, () => this.#untilReady(1)],
      [/^kubectl port-forward pod\/(\S+) 4222 &$/, (pod) => this.#forward(pod)],
      [
        /^kubectl create secret generic (\S+) --from-file=(\S+)$/,
        (name, file) => this.#createSecret(name, file),
      ],
      [/^kubectl create job \S+ --from=cronjob\/\S+-backup$/, () => this.runJob()],
      [/^kubectl wait --for=condition=complete job\//, () => {}],
      [/^kubectl delete pvc (\S+)/, (claim) => this.#deleteClaim(claim)],
      [/^kubectl delete pod (\S+)$/, (pod) => this.#deletePod(pod)],
      [
        /^kubectl cp (\S+) (\S+):\/data(\S+) -c format$/,
        (source, pod, path) => this.#copy(source, `${this.#pod(pod).place.volumes['data']}${path}`),
      ],
      [/^(export .*)/, (line) => void this.#exports.push(line)],
      [/^(?!helm|kubectl)/, () => this.#desk.succeed([...this.#exports, line].join('\n'))],
    ]
    for (const [pattern, run] of steps) {
      const found = pattern.exec(line)
      if (found !== null) return run(...found.slice(1))
    }
    throw new Error(`the replay does not know this command: ${line}`)
  }

  async #apply(words: readonly string[]): Promise<void> {
    const local = words.map((word) => (word === 'values.yaml' ? join(this.#folder, word) : word))
    this.#manifests = manifestsIn(helm(['template', ...local]))
    for (const { metadata, data } of ofKind(this.#manifests, 'ConfigMap')) {
      for (const [name, text] of Object.entries(data))
        writeFileSync(join(this.#volume(`config-${metadata.name}`), name), text)
    }
    const { metadata, spec } = this.#statefulSet
    const hosts = ofKind(this.#manifests, 'Service').flatMap(
      ({ metadata: { name }, spec: own }) => {
        if (own.clusterIP !== 'None') return [`10.0.0.1 ${name}.default.svc`]
        if (name !== spec.serviceName) return []
        return Array.from(
          { length: spec.replicas },
          (_, at) => `10.0.0.${at + 1} ${metadata.name}-${at}.${name}.default.svc`,
        )
      },
    )
    writeFileSync(join(this.#volume('etc'), 'hosts'), `${hosts.join('\n')}\n`)
    await this.#scale(spec.replicas)
  }

  get #statefulSet() {
    return ofKind(this.#manifests, 'StatefulSet')[0]!
  }

  async #scale(replicas: number): Promise<void> {
    for (const [name, pod] of [...this.pods].slice(replicas)) {
      await pod.kill()
      this.pods.delete(name)
    }
    for (let ordinal = this.pods.size; ordinal < replicas; ordinal += 1) this.#startPod(ordinal)
  }

  #startPod(ordinal: number): void {
    const { metadata, spec } = this.#statefulSet
    const [name, zone] = [`${metadata.name}-${ordinal}`, `zone-${ordinal % 3}`]
    const pod = this.#newPod(name, spec.template.spec, this.#machines[ordinal + 1]!, zone)
    this.pods.set(name, pod)
    pod.start()
  }

  #newPod(name: string, spec: PodSpec, machine: NetworkMachine, zone: string): Pod {
    this.#createdPods += 1
    const own = `pod-${this.#createdPods}`
    const volumes: Record<string, string> = { data: this.#claim(`data-${name}`) }
    for (const { name, nfs, configMap, secret } of spec.volumes) {
      if (configMap) volumes[name] = this.#volume(`config-${configMap.name}`)
      else if (secret) volumes[name] = join(this.#folder, 'volumes', `secret-${secret.secretName}`)
      else volumes[name] = this.#volume(nfs ? 'nfs' : `${own}-${name}`)
    }
    const shared = { '/etc': this.#volume('etc'), '/compile-cache': this.#volume('compile-cache') }
    return new Pod(spec, { name, zone, machine, folder: join(this.#folder, own), volumes, shared })
  }

  #pod(name: string): Pod {
    const pod = this.pods.get(name)
    if (pod === undefined) throw new Error(`there is no pod ${name}`)
    return pod
  }

  /** Returns a directory that the pods' user may write to, and creates it if needed. */
  #volume(name: string): string {
    const path = join(this.#folder, 'volumes', name)
    mkdirSync(path, { recursive: true })
    chownSync(path, user, user)
    return path
  }

  #claim(name: string): string {
    return this.#volume(`claim-${name}-${this.#deletions.get(name) ?? 0}`)
  }

  #deleteClaim(name: string): void {
    this.#deletions.set(name, (this.#deletions.get(name) ?? 0) + 1)
  }

  async #deletePod(name: string): Promise<void> {
    await this.#pod(name).terminate()
    this.#startPod([...this.pods.keys()].indexOf(name))
  }

  #forward(pod: string): void {
    this.#desk = this.#pod(pod).place.machine
  }

  #createSecret(name: string, file: string): void {
    const path = join(this.#volume(`secret-${name}`), file)
    copyFileSync(join(this.#folder, file), path)
    chownSync(path, user, user)
  }

  #copy(source: string, target: string): Promise<string> {
    return this.#desk.succeed(`cp -r '${source}' '${target}'; chown -R ${user}:${user} '${target}'`)
  }

  /** Waits until the first `count` pods pass their three probes, which are sent to their addresses from outside. */
  async #untilReady(count: number = this.pods.size): Promise<void> {
    for (const [ordinal, { spec, place }] of [...this.pods.values()].slice(0, count).entries()) {
      const { ports, startupProbe, readinessProbe, livenessProbe } = spec.containers[0]!
      const urls = [startupProbe, readinessProbe, livenessProbe].map((probe) => {
        const { path, port } = probe!.httpGet
        const { containerPort } = ports!.find(({ name }) => name === port)!
        return `http://10.0.0.${ordinal + 1}:${containerPort}${path}`
      })
      const script = `curl -fs --fail-early --retry 90 --retry-delay 1 --retry-connrefused ${urls.join(' ')}`
      expect((await this.#machines[0].run(script)).exitCode, place.machine.journal).toBe(0)
    }
  }
}
