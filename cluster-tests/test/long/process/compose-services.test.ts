// Runs the commands and health checks of the compose files as real processes.
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { ComposeReplay } from '../../support/compose-replay.ts'
import { needs } from '../../support/needs.ts'
import { parseYaml } from '../../support/yaml.ts'

const composeOf = (name: string) =>
  parseYaml(readFileSync(resolve(import.meta.dirname, '../../../..', name), 'utf8'))
const compose = composeOf('docker-compose.cluster.yml')
const nodes = ['n1', 'n2', 'n3']

describe('the services of the compose file', needs('network', 'mount'), () => {
  async function up(variables: Readonly<Record<string, string>>): Promise<ComposeReplay> {
    const replay = await ComposeReplay.open(compose, nodes)
    onTestFinished(() => replay.close())
    await replay.run('format', [], variables)
    // The nodes start without the variables, as after a later `up`.
    await replay.startUntilHealthy(nodes)
    return replay
  }

  test('form an open cluster by default', async () => {
    const replay = await up({})
    expect(await replay.run('cli', ['topic', 'create', 'orders'])).toContain('orders')
  })

  test('form a locked cluster that requires TLS, and print the credentials of an admin', async () => {
    const replay = await up({ QUORATE_SECURE: 'true' })
    const credentials = join(replay.folder, 'ada.json')
    writeFileSync(credentials, await replay.run('admin', ['ada']))
    const onHost = ['quorate', 'topic', 'create', 'orders', '--credentials', credentials]
    expect(await replay.runOnHost(onHost)).toContain('orders')
    await expect(replay.run('cli', ['topic', 'ls'])).rejects.toThrow(/certificate.*--credentials/s)
    const status = ['cluster', 'status', '--check', '--plan', '/plan/plan.json']
    expect(await replay.run('cli', status)).toContain('1 topic')
  })
})

test(
  'the services of the fabric compose file form a cluster that outlives a NATS server',
  needs('network', 'mount', 'nats-server', 'curl'),
  async () => {
    const replay = await ComposeReplay.open(composeOf('docker-compose.fabric.yml'), nodes)
    onTestFinished(() => replay.close())
    await Promise.all([
      replay.startUntilHealthy(['nats1', 'nats2', 'nats3']),
      replay.run('format', []),
    ])
    await replay.startUntilHealthy(nodes)
    await replay.kill('nats1')
    expect(await replay.run('cli', ['topic', 'create', 'orders'])).toContain('orders')
  },
)
