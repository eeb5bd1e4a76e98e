// The Kafka clients of a soak test. They are processes of kcat, which log in with SCRAM over TLS.
import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { runCommand } from './command.ts'
import type { LocalCluster } from './local-cluster.ts'

const callTimeoutSeconds = 30
const errorLengthMax = 500

export class SoakKafka {
  readonly #arguments: readonly string[]

  constructor({ folder, nodes }: LocalCluster, credentials: string) {
    const { user, password } = JSON.parse(readFileSync(credentials, 'utf8'))
    const settings = [
      `bootstrap.servers=${nodes.map(({ kafka }) => kafka).join(',')}`,
      'security.protocol=SASL_SSL',
      `ssl.ca.location=${join(folder, 'ca.pem')}`,
      'sasl.mechanism=SCRAM-SHA-512',
      `sasl.username=${user}`,
      `sasl.password=${password}`,
    ]
    const file = join(folder, 'kcat.conf')
    writeFileSync(file, `${settings.join('\n')}\n`, { mode: 0o600 })
    // Without -E, kcat exits when it has lost all its connections.
    this.#arguments = ['-F', file, '-E', '-m', String(callTimeoutSeconds)]
  }

  /** Sends the values with a new producer. `setting` makes that producer idempotent or transactional. */
  async produce(topic: string, values: readonly string[], setting: string): Promise<void> {
    const timeoutMs = 1000 * callTimeoutSeconds
    const settings = ['-X', setting, '-X', `message.timeout.ms=${timeoutMs}`]
    const words = [...this.#arguments, ...settings, '-P', '-K', ' ', '-t', topic]
    const input = values.map((value) => `${value} ${value}\n`).join('')
    const options = { input, timeoutMs: 5 * timeoutMs, detached: true }
    const { exitCode, stderr } = await runCommand('kcat', words, options)
    if (exitCode !== 0) throw new Error(`kcat has failed: ${stderr.slice(-errorLengthMax)}`)
  }

  /** Consumes in a group until the signal aborts. Rejects if kcat exits before that. */
  consume(
    { topic, group, signal }: { topic: string; group: string; signal: AbortSignal },
    received: (value: string, position: string) => void,
  ): Promise<void> {
    const words = ['-X', 'auto.offset.reset=earliest', '-u', '-f', '%s %p@%o\n', '-G', group, topic]
    // The process is detached so that it survives Ctrl-C, after which the group must still catch up. If this process
    // is killed, kcat has no reason to exit by itself, so the shell ends it when the standard input closes.
    const script = 'exec 3<&0; (read -r _ <&3; kill -9 0) >/dev/null 2>&1 & exec kcat "$@"'
    const child = spawn('sh', ['-c', script, 'sh', ...this.#arguments, ...words], {
      detached: true,
    })
    signal.addEventListener('abort', () => child.stdin.destroy())
    let errors = ''
    child.stderr.on('data', (chunk) => {
      errors = `${errors}${chunk}`.slice(-errorLengthMax)
    })
    createInterface({ input: child.stdout }).on('line', (line) => {
      const [value = '', position = ''] = line.split(' ')
      if (!signal.aborted) received(value, position)
    })
    return new Promise((resolve, reject) => {
      child.on('error', reject)
      child.on('close', () => {
        if (signal.aborted) resolve()
        else reject(new Error(`kcat has exited: ${errors}`))
      })
    })
  }
}
