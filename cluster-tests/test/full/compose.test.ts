// Checks the compose files and the Dockerfile without a container engine. long/containers/compose.test.ts runs them.
import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { afterEach, describe, expect, test } from 'vitest'
import { block } from '../support/page-blocks.ts'
import { parseYaml, type Yaml } from '../support/yaml.ts'

const root = resolve(import.meta.dirname, '../../..')
const composeText = readFileSync(join(root, 'docker-compose.cluster.yml'), 'utf8')
const compose = parseYaml(composeText)
const dockerfile = readFileSync(join(root, 'Dockerfile'), 'utf8')
const nodes = ['n1', 'n2', 'n3']

const at = (...path: (string | number)[]): Yaml =>
  path.reduce<Yaml>((value, key) => (value as Record<string, Yaml>)[key]!, compose)
const words = (...path: string[]) => at(...path) as string[]
/** The value of an option in a node's command line. */
const option = (node: string, name: string) => {
  const command = words('services', node, 'command')
  return command[command.indexOf(name) + 1]!
}
const script = () => (words('services', 'format', 'command')[0] ?? '').replaceAll('$$', '$')

describe('compose file', () => {
  test('has three nodes, the one-shot format service and the command line', () => {
    expect(Object.keys(at('services') as object)).toEqual(['format', ...nodes, 'cli', 'admin'])
    expect(Object.keys(at('volumes') as object)).toEqual(['plan', ...nodes])
    for (const tool of ['cli', 'admin']) expect(at('services', tool, 'profiles')).toEqual(['cli'])
  })

  test('each node has its own volume, waits for the format and publishes on loopback only', () => {
    for (const node of nodes) {
      expect(at('services', node, 'volumes')).toEqual([`${node}:/data/${node}`])
      expect(option(node, '--data')).toBe(`/data/${node}/quorate`)
      expect(at('services', node, 'depends_on', 'format', 'condition')).toBe(
        'service_completed_successfully',
      )
      const ports = ['--listen', '--http', '--kafka-listen'].map((flag) => {
        const address = option(node, flag)
        expect(address).toMatch(/^0\.0\.0\.0:\d+$/)
        return address.split(':')[1]
      })
      expect(at('services', node, 'ports')).toEqual(ports.map((p) => `127.0.0.1:${p}:${p}`))
      expect(option(node, '--kafka-advertise')).toBe(`${node}:${ports[2]}`)
    }
  })

  test('each node is healthy when its own /readyz says so', () => {
    for (const node of nodes) {
      const port = option(node, '--http').split(':')[1]
      const check = words('services', node, 'healthcheck', 'test')
      expect(check).toEqual(['CMD-SHELL', expect.stringContaining(`//127.0.0.1:${port}/readyz`)])
    }
  })

  test('the plan names the addresses under which the nodes are reached', () => {
    const advertised = nodes.map((node) => option(node, '--advertise'))
    for (const [i, address] of advertised.entries()) {
      expect(address).toBe(`${nodes[i]}:${option(nodes[i]!, '--listen').split(':')[1]}`)
    }
    expect(script()).toContain(`--nodes ${advertised.join(',')}\n`)
  })

  test('the command line knows every node, so it works while one is down', () => {
    const servers = nodes.map((node) => `nats://${option(node, '--advertise')}`)
    expect(at('services', 'cli', 'environment', 'QUORATE_SERVER')).toBe(servers.join(','))
  })

  test('the image is built here, and no service asks a registry for it', () => {
    expect(at('services', 'format', 'build')).toBe('.')
    for (const service of Object.values(at('services') as object)) {
      expect(service).toMatchObject({ image: 'quorate', pull_policy: 'never' })
    }
  })

  test('the manual shows the commands of its header, whose services and variable exist', () => {
    const shown = (words: string) => block('docs/start/installing.md', words).trim().split('\n')
    const [open, secure] = [shown('down'), shown('QUORATE_SECURE')]
    const header = composeText.match(/(?<=^# {3}).*docker compose .*/gm)!
    expect([...new Set(header)].filter((line) => !line.includes(' kill '))).toEqual([
      ...open,
      ...secure,
    ])
    const services = header.flatMap((line) => /run --rm (?:-T )?(\w+)/.exec(line)?.[1] ?? [])
    expect(Object.keys(at('services') as object)).toEqual(expect.arrayContaining(services))
    expect(at('services', 'format', 'environment', 'SECURE')).toContain(
      `{${secure[0]!.split('=')[0]}:`,
    )
  })

  test('every option it uses is one the commands know', () => {
    const help = (...command: string[]) =>
      execFileSync(process.execPath, [join(root, 'node/bin/quorate.js'), ...command, '--help'], {
        encoding: 'utf8',
      })
    const options = (text: string) => text.match(/(?<=\s)--[a-z-]+/g) ?? []
    const known = {
      start: options(help('server', 'start')),
      format: options(help('server', 'format')),
    }
    const used = nodes.flatMap((node) =>
      words('services', node, 'command').filter((word) => word.startsWith('--')),
    )
    expect(known.start).toEqual(expect.arrayContaining(used))
    expect(known.format).toEqual(expect.arrayContaining([...options(script()), '--secure']))
  })
})

describe('compose file of the fabric', () => {
  const text = readFileSync(join(root, 'docker-compose.fabric.yml'), 'utf8')
  type Service = Record<'command' | 'ports' | 'volumes', string[]> & { image: string }
  const { services } = parseYaml(text) as unknown as { services: Record<string, Service> }

  test('each node has its own volume, no client port, and another NATS server first', () => {
    for (const [index, node] of nodes.entries()) {
      const { command, volumes } = services[node]!
      expect(volumes).toEqual([`${node}:/data/${node}`])
      expect(command).not.toContain('--listen')
      const urls = command[command.indexOf('--fabric') + 1]!.split(',')
      expect(new Set(urls).size).toBe(3)
      expect(urls[0]).toBe(`nats://nats${index + 1}:${4222 + index}`)
    }
  })

  test('ports are published on loopback only, and only the NATS image is pulled', () => {
    for (const [name, service] of Object.entries(services)) {
      for (const port of service.ports ?? []) expect(port).toMatch(/^127\.0\.0\.1:(\d+):\1$/)
      if (name.startsWith('nats')) expect(service.image).toMatch(/^nats:.*-alpine$/)
      else expect(service).toMatchObject({ image: 'quorate', pull_policy: 'never' })
    }
  })

  test('the manual shows the commands of its header', () => {
    const shown = block('docs/operating/fabric.md', 'docker compose').trim().split('\n')
    expect(text.match(/(?<=^# {3})docker compose .*/gm)).toEqual(shown)
  })
})

describe('compose file of the standby', () => {
  const text = readFileSync(join(root, 'docker-compose.standby.yml'), 'utf8')
  type Service = Record<'command' | 'entrypoint' | 'volumes', string[]> & {
    image: string
    environment: Record<string, string>
  }
  const { services } = parseYaml(text) as unknown as { services: Record<string, Service> }
  const { bucket, ...users } = services

  test('every service reaches only the local S3 server, with its login, and no port is published', () => {
    expect(Object.keys(users)).toEqual(['journal', 'standby', 'takeover'])
    for (const service of Object.values(users)) {
      expect(service).toMatchObject({ image: 'quorate', pull_policy: 'never' })
      expect(service.command.join(' ')).toContain(' s3://acme/prod ')
      const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: key, ...others } = service.environment
      expect(bucket!.entrypoint.at(-1)).toContain(`--addr :9000 --auth-key ${id},${key}`)
      expect(others).toEqual({
        AWS_ENDPOINT_URL_S3: 'http://bucket:9000',
        AWS_EC2_METADATA_DISABLED: 'true',
      })
    }
    for (const service of Object.values(services)) expect(service).not.toHaveProperty('ports')
  })

  test('the backup knows every node, and the takeover uses the volume of the standby', () => {
    const advertised = nodes.map((node) => option(node, '--advertise'))
    expect(users['journal']!.command.at(-1)).toBe(advertised.join(','))
    expect(users['takeover']!.volumes).toEqual(users['standby']!.volumes)
  })

  test('the manual shows the commands of its header', () => {
    const shown = block('docs/operating/second-site.md', 'docker compose').trim().split('\n')
    expect(text.match(/(?<=^# {3})\S.*/gm)).toEqual(shown)
  })
})

describe('format service', () => {
  const folders: string[] = []
  afterEach(() => {
    for (const folder of folders.splice(0)) rmSync(folder, { recursive: true })
  })

  /** The real script in a temporary world whose `quorate` only makes the files it is asked for. */
  function world(failAt = 'nothing', secureAtFirst = 'false') {
    const folder = mkdtempSync(join(tmpdir(), 'compose-'))
    folders.push(folder)
    for (const path of ['plan', 'bin', ...nodes.map((node) => `data/${node}`)]) {
      mkdirSync(join(folder, path), { recursive: true })
    }
    const stub = join(folder, 'bin/quorate')
    const calls = join(folder, 'calls')
    writeFileSync(
      stub,
      [
        '#!/bin/sh -eu',
        'case "$*" in *"$FAIL_AT"*) exit 1 ;; esac',
        `echo "$*" >> ${calls}`,
        'case "$3" in --new-plan) echo plan > "$4" ;; --plan) test -f "$4"; mkdir "$8" ;; esac',
        `if [ "$5" = --secure ]; then echo '"locked": true' > "$4"; fi`,
      ].join('\n'),
    )
    chmodSync(stub, 0o755)
    const text = script()
      .replaceAll('/plan/', `${folder}/plan/`)
      .replaceAll('/data/', `${folder}/data/`)
    const run = (fail: string, secure: string) => {
      const environment = {
        PATH: `${folder}/bin:${process.env['PATH']}`,
        FAIL_AT: fail,
        SECURE: secure,
      }
      execFileSync('/bin/sh', ['-euc', text], { env: environment, stdio: 'pipe' })
    }
    if (failAt !== 'nothing') expect(() => run(failAt, secureAtFirst)).toThrow()
    return {
      folder,
      run: (secure = 'false') => run('nothing', secure),
      calls: () => readFileSync(calls, 'utf8').trim().split('\n'),
    }
  }

  test('writes one plan and formats each volume from it, once', () => {
    const { folder, run, calls } = world()
    run()
    expect(calls()).toHaveLength(4)
    for (const node of nodes) expect(existsSync(join(folder, `data/${node}/quorate`))).toBe(true)
    run()
    expect(calls()).toHaveLength(4)
  })

  test('goes on with the same plan after an interruption', () => {
    const { run, calls } = world('--node n2')
    run()
    expect(calls().map((call) => call.split(' ').slice(2, 6).join(' '))).toEqual([
      expect.stringContaining('--new-plan'),
      expect.stringContaining('--node n1'),
      expect.stringContaining('--node n2'),
      expect.stringContaining('--node n3'),
    ])
  })

  test('finishes a secure cluster as secure, even if the variable is gone by then', () => {
    const { folder, run } = world('--node n2', 'true')
    run()
    for (const node of nodes) expect(existsSync(join(folder, `data/${node}/secure`))).toBe(true)
  })

  test('fails instead of starting an open cluster when a secure one may be meant', () => {
    const { run } = world()
    expect(() => run('yes')).toThrow('QUORATE_SECURE must be true or false, not yes')
    run()
    expect(() => run('true')).toThrow('the volumes hold an open cluster')
  })

  test('never formats a volume again that was lost later', () => {
    const { folder, run } = world()
    run()
    rmSync(join(folder, 'data/n2/quorate'), { recursive: true })
    run()
    expect(existsSync(join(folder, 'data/n2/quorate'))).toBe(false)
  })
})

describe('Dockerfile', () => {
  test('builds on Debian with Node 26, which the native CRC needs', () => {
    const images = [...dockerfile.matchAll(/^FROM (\S+)/gm)].map((match) => match[1])
    expect(images.length).toBeGreaterThan(0)
    for (const image of images) expect(image).toMatch(/^node:26-[a-z]+-slim$/)
    expect(dockerfile).not.toContain('--omit=optional')
  })

  test('runs as an ordinary user, and the entry is the committed command', () => {
    expect(dockerfile).toMatch(/^USER node$/m)
    expect(dockerfile).toMatch(/^ENTRYPOINT \["quorate"\]$/m)
    const target = /ln -s \/quorate\/(\S+) \/usr\/local\/bin\/quorate/.exec(dockerfile)?.[1]
    expect(existsSync(join(root, target ?? 'missing'))).toBe(true)
    for (const node of nodes) expect(dockerfile).toContain(`/data/${node}`)
  })
})
