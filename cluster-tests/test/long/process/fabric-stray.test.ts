// Two real clusters that use the same subjects of one NATS server, and even the same name for their node.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { LocalNode, quorate, quorateScript, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { startNats } from '../../../src/stock-clients/nats-server.ts'
import { needs } from '../../support/needs.ts'
import { testFolder } from '../../support/small-servers.ts'

const options = { ...needs('nats-server'), timeout: 120_000 }

test(
  'a command reaches the cluster that its plan, directory or credentials name',
  options,
  async () => {
    const nats = await startNats({ servers: 1 })
    onTestFinished(() => nats.stop())
    const folder = testFolder('fabric-stray')
    const environment = { QUORATE_FABRIC: nats.urls[0]! }
    const run = (line: string) => quorate(line.split(' '), { folder, environment })
    const succeed = async (line: string) => {
      const result = await run(line)
      expect(result.exitCode, `${line}\n${result.stderr}`).toBe(0)
      return result
    }
    const fieldsOf = (file: string) => JSON.parse(readFileSync(join(folder, file), 'utf8'))
    const start = async (id: string, planFlags: string, flags: readonly string[]) => {
      await succeed(`server format --new-plan ${id}.json --nodes n1:4222${planFlags}`)
      await succeed(`server format --plan ${id}.json --node n1 --data ${id}`)
      const [data, http] = [join(folder, id), `127.0.0.1:${(await freePorts(1))[0]}`]
      const words = ['server', 'start', '--data', data, '--http', http, ...flags]
      const command = [process.execPath, quorateScript, ...words]
      const node = new LocalNode({ id, address: '', http, data, command, environment })
      onTestFinished(() => node.stop())
      node.start()
      const explain = (): string => node.lastWords()
      await waitUntil(`${id} is ready`, () => node.ready(), { timeoutMs: 60_000, explain })
      return node
    }
    const own = await start('own', ' --secure', [])
    const stray = await start('stray', '', ['--insecure'])
    await waitUntil('the stray cluster has noticed the other', () =>
      stray.events().some(({ event }) => event === 'fabric.other-cluster'),
    )
    const [ownId, strayId] = ['own.json', 'stray.json'].map((file) => fieldsOf(file).clusterId)

    await succeed('user add ada --role admin --plan own.json --out ada.json')
    const { clusterId, ...older } = fieldsOf('ada.json')
    expect(clusterId).toBe(ownId)
    // Files of earlier versions name the cluster only in the certificate of its authority.
    writeFileSync(join(folder, 'older.json'), JSON.stringify(older))
    for (const login of ['--plan own.json', '--data own', '--credentials older.json']) {
      const { stdout } = await succeed(`cluster status --check -o json ${login}`)
      expect(JSON.parse(stdout).clusterId).toBe(ownId)
    }
    const other = await succeed('cluster status -o json --plan stray.json')
    expect(JSON.parse(other.stdout).clusterId).toBe(strayId)
    expect(other.stderr).toContain(`warning: cluster ${ownId} uses the same NATS subjects`)
    await succeed('backup create backups --credentials ada.json')
    const canStop = await run('cluster can-stop n1 -o json --plan own.json')
    expect(JSON.parse(canStop.stdout)).toMatchObject({ node: 'n1' })
    expect((await run('cluster status')).stderr).toMatch(/both answer.*choose one with --plan/s)

    await own.stop()
    expect(await run('cluster status --plan own.json')).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining('QUORATE_WRONG_CLUSTER'),
    })
  },
)
