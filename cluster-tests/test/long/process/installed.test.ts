// The packages as `npm run pack` makes them from this checkout: checked by the usual linters,
// installed into a CommonJS project on Node 20, and installed on servers as the manual says.
import { randomInt } from 'node:crypto'
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core'
import { publint } from 'publint'
import { runCommand, temporaryFolder, waitUntil } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startS3Server } from '../../../src/process/s3-server.ts'
import { Machine, type Site } from '../../support/machine.ts'
import { needs } from '../../support/needs.ts'
import { block } from '../../support/page-blocks.ts'

const repository = resolve(import.meta.dirname, '../../../..')
const read = (path: string): string => readFileSync(join(repository, path), 'utf8')
const tutorial = 'docs/start/first-steps.md'
const installing = 'docs/start/installing.md'
const folder = temporaryFolder('installed')
const tarballs = join(folder, 'pack/tarballs')
const tarball = `quorate-${JSON.parse(read('package.json')).version}.tgz`

async function shell(where: string, script: string): Promise<string> {
  const environment = { npm_config_audit: 'false', npm_config_prefer_offline: 'true' }
  const result = await runCommand('sh', ['-ec', script], {
    folder: where,
    environment,
    timeoutMs: 170_000,
  })
  expect(result.exitCode, `${script}\n${result.stdout}\n${result.stderr}`).toBe(0)
  return result.stdout
}

beforeAll(async () => {
  chmodSync(folder, 0o755)
  await shell(repository, `npx tsc -b quorate && npx node scripts/pack.ts '${folder}/pack'`)
}, 170_000)

// Deleting several node_modules folders can take over a minute on a busy disk.
afterAll(() => rmSync(folder, { recursive: true, force: true }), 170_000)

test('publint and are-the-types-wrong accept every package', async () => {
  const names = readdirSync(tarballs)
  expect(names).toHaveLength(5)
  for (const name of names) {
    const bytes = new Uint8Array(readFileSync(join(tarballs, name)))
    expect((await publint({ pack: { tarball: bytes.buffer } })).messages, name).toEqual([])
    const result = await checkPackage(createPackageFromTarballData(bytes))
    if (!result.types) throw new Error(`${name} has no types`)
    // Every package that consists of ES modules gets this remark. The next test loads ours by `require`.
    const problems = result.problems.filter(({ kind }) => kind !== 'CJSResolvesToESM')
    expect(problems, name).toEqual([])
  }
})

test('a CommonJS project on Node 20 compiles, runs the test of the tutorial and is led to Node 26', async () => {
  const project = join(folder, 'project')
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{}\n')
  await shell(project, `npm install '${join(tarballs, tarball)}' node@20.20.2`)

  // TypeScript 7 no longer has the old module resolution, so this takes the linter's TypeScript 5.
  const linter = createRequire(import.meta.url).resolve('@arethetypeswrong/core')
  const compiler = createRequire(linter).resolve('typescript/bin/tsc')
  writeFileSync(
    join(project, 'main.ts'),
    `import { topic } from 'quorate'
    import { testCluster } from 'quorate/testing'
    console.log(topic('orders').name satisfies string, typeof testCluster)`,
  )
  const options = `--strict --skipLibCheck --target es2022 --module commonjs`
  await shell(project, `npx node '${compiler}' ${options} main.ts`)
  expect(await shell(project, 'npx node main.js')).toBe('orders function\n')

  writeFileSync(join(project, 'chaos.test.mjs'), block(tutorial, '// chaos.test.mjs'))
  expect(await shell(project, block(tutorial, '--test chaos.test.mjs'))).toContain('pass 1')

  const remedy = block(installing, 'node@26').trim()
  expect(await shell(project, '! npx quorate --version 2>&1')).toContain(remedy)
})

test(
  'only a bucket needs the AWS SDK, and the command says how to install it',
  needs('s3-servers'),
  async () => {
    await using server = await startS3Server('rclone')
    const project = join(folder, 'buckets')
    mkdirSync(project)
    writeFileSync(join(project, 'package.json'), '{}\n')
    await shell(project, `npm install '${join(tarballs, tarball)}'`)
    expect(readdirSync(join(project, 'node_modules'))).not.toContain('@aws-sdk')
    const list = async (given: string): Promise<string> => {
      const words = [join(project, 'node_modules/.bin/quorate'), 'backup', 'ls', given]
      return (await runCommand(process.execPath, words, { environment: server.environment })).stderr
    }
    const url = `s3://${server.bucket}/prod`
    const remedy = block('docs/reference/buckets.md', 'npm install').trim()
    expect(await list(project)).toMatch(/^QUORATE_BACKUP_NOT_FOUND/)
    expect(await list(url)).toContain(remedy)

    await shell(
      project,
      `${remedy}@${JSON.parse(read('package.json')).devDependencies['@aws-sdk/client-s3']}`,
    )
    expect(await list(url)).toMatch(/^QUORATE_BACKUP_NOT_FOUND.* s3:.* does not exist/)
  },
)

describe(installing, needs('switch-user'), () => {
  const step = (words: string): string => block(installing, words)
  const operation = (words: string): string => block('docs/operating/cluster.md', words)
  const prefix = join(folder, 'usr')
  const siteNamed = (name: string): Site => ({
    folder: join(folder, name),
    subnet: `127.${randomInt(1, 255)}.${randomInt(1, 255)}`,
    prefix,
    unit: step('[Service]'),
  })

  async function install(machine: Machine): Promise<void> {
    if (readdirSync(folder).includes('usr')) return
    mkdirSync(join(prefix, 'bin'), { recursive: true })
    copyFileSync(process.execPath, join(prefix, 'bin/node'))
    copyFileSync(join(tarballs, tarball), join(machine.folder, tarball))
    await machine.asRoot(step('npm install --global'))
  }

  test('the unit runs as the user that the page creates, and systemd keeps restarting it', () => {
    const unit = step('[Service]')
    expect(step('useradd')).toContain(` ${/^User=(.*)$/m.exec(unit)?.[1]}\n`)
    // By default, systemd gives up after five starts within ten seconds.
    expect(Number(/^RestartSec=(\d+)$/m.exec(unit)?.[1])).toBeGreaterThan(10 / 5)
  })

  test('leads to a secure cluster of unprivileged nodes that can be restarted and repaired', async () => {
    const site = siteNamed('cluster')
    const desk = new Machine(site, 9)
    const machines = [1, 2, 3].map((number) => new Machine(site, number))
    const [login] = /^export .*/m.exec(step('user add'))!
    const manage = async (script: string): Promise<string> => {
      const { exitCode, stdout, stderr } = await desk.asUser(script)
      expect(exitCode, `${script}\n${stderr}`).toBe(0)
      return stdout
    }
    const untilReady = (machine: Machine): Promise<unknown> => {
      const url = `http://${machine.own('10.0.0.1:8222').replace('10.0.0', site.subnet)}/readyz`
      const isReady = () =>
        fetch(url).then(
          ({ ok }) => ok,
          () => false,
        )
      return waitUntil(`${url} answers`, isReady, {
        timeoutMs: 60_000,
        explain: () => machine.journal,
      })
    }
    const setUp = async (machine: Machine): Promise<void> => {
      copyFileSync(join(desk.folder, 'plan.json'), join(machine.folder, 'plan.json'))
      await machine.asRoot(machine.own(step('--node n1')) + step('systemctl enable'))
      await untilReady(machine)
    }

    await install(desk)
    await desk.asRoot('chown nobody .')
    await manage(step('--new-plan'))
    await Promise.all(machines.map(setUp))
    const status = await manage(step('user add'))
    expect(status).toContain(`${site.subnet}.3:4222`)
    expect(status).toContain(', locked')
    const asAdmin = (script: string): Promise<string> => manage(`${login}\n${script}`)
    await asAdmin('quorate topic create orders --partitions 1; echo hello | quorate produce orders')

    const [first, second] = machines as [Machine, Machine]
    await first.asRoot(operation('systemctl restart'))
    await untilReady(first)
    await second.asRoot(second.own(operation('systemctl restart').split('\n')[0]!))
    expect(await second.stop()).toBe(0)
    await second.asRoot('rm -r /var/lib/quorate/n2')
    await asAdmin(operation('replace-node'))
    await setUp(second)
    expect(await asAdmin('quorate consume orders')).toBe('hello\n')
  })

  test('a node that is denied access names the file, its owner and the remedy, and loses nothing', async () => {
    const machine = new Machine(siteNamed('denied'), 1)
    await install(machine)
    await machine.asRoot('quorate server format --new-plan plan.json --nodes 10.0.0.1:4222')
    await machine.asRoot(step('--node n1') + step('systemctl enable'))
    await waitUntil('the node leads', () => machine.journal.includes('raft.leader-elected'), {
      timeoutMs: 60_000,
    })
    expect(await machine.stop()).toBe(0)

    for (const path of ['', '/n1', '/n1/wal', '/n1/groups/0-0.1', '/n1/manifest.A']) {
      const entry = `/var/lib/quorate${path}`
      await machine.asRoot(`chown root ${entry}; chmod go= ${entry}`)
      const { exitCode, stderr } = await machine.asUser(machine.execStart)
      expect(stderr).toMatch(/^QUORATE_STORAGE_FAILED: .*EACCES/)
      expect(stderr).toContain(
        `next: user nobody was denied access to ${machine.folder}${entry}, which belongs to root`,
      )
      expect(exitCode).toBe(1)
      await machine.asRoot(`chown nobody ${entry}`)
    }
    const verify = block('docs/operating/storage.md', 'storage verify')
    expect((await machine.asUser(verify)).exitCode).toBe(0)
  })
})
