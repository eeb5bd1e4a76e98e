// Runs the commands of docs/operating/security.md and quotas.md, and the help examples about users, on machines whose addresses are
// not loopback. A real Prometheus scrapes that cluster. Only the paths /var/lib/quorate and /etc/prometheus are
// replaced, and `--yes` is added where a command would ask.
import { X509Certificate } from 'node:crypto'
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { deployFile } from '../../support/deploy-files.ts'
import { needs, prometheusProgram } from '../../support/needs.ts'
import { block, blocks } from '../../support/page-blocks.ts'
import { NetworkMachine } from '../../support/private-network.ts'
import { testFolder } from '../../support/small-servers.ts'

const security = (words: string): string => block('docs/operating/security.md', words)
const monitoring = (words: string): string => block('docs/operating/monitoring.md', words)
const quotas = (words: string): string => block('docs/operating/quotas.md', words)
const installing = (words: string): string => block('docs/start/installing.md', words)

const linesOf = (page: string, pattern: RegExp): string[] => blocks(page).join('').match(pattern)!
// These are the lines that quorate/test/docs/page-commands.ts assigns to this file.
const examples = linesOf(
  'docs/reference/cli.md',
  /(?<=^Example:\n +)quorate (?:user|acl|cert trust|cluster (?:lock|unlock|rotate-secret))\b.*/gm,
)
const commands = [
  ...linesOf('docs/operating/security.md', /^quorate (?!cert authority).*/gm),
  ...linesOf('docs/operating/monitoring.md', /^quorate user .*/gm),
  ...linesOf('docs/operating/quotas.md', /^quorate user .*/gm),
  ...examples,
]

/** Verifies n1 against ca.pem as a standard client does, and prints the serial number of its certificate. */
const probe = `
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import net from 'node:net'
import tls from 'node:tls'
const socket = net.connect(4222, '10.0.0.1')
const [info] = await once(socket, 'data')
if (!JSON.parse(String(info).slice(5)).tls_required) throw new Error('TLS is not required')
const secured = tls.connect({ socket, host: '10.0.0.1', ca: readFileSync('ca.pem') })
await once(secured, 'secureConnect')
console.log(secured.getPeerCertificate().serialNumber)
secured.destroy()`

/** Stops a node from starting if it loads the library that makes certificates. */
const hook = `
import { registerHooks } from 'node:module'
registerHooks({
  resolve(name, context, next) {
    if (/peculiar|reflect-metadata/.test(name)) throw new Error(name + ' is loaded')
    return next(name, context)
  },
})`

/** Waits until Prometheus has a metric of all three nodes, or prints what it knows about its targets. */
const scraped = `
import { setTimeout } from 'node:timers/promises'
const ask = (path) => fetch('http://127.0.0.1:9090/api/v1/' + path).then((reply) => reply.json()).catch(() => {})
const deadline = Date.now() + 25_000
while ((await ask('query?query=quorate_has_quorum'))?.data.result.length !== 3) {
  if (Date.now() > deadline) throw new Error(JSON.stringify(await ask('targets')))
  await setTimeout(200)
}`

const untilLogged = (machine: NetworkMachine, pattern: RegExp) =>
  waitUntil(`the log has ${pattern}`, () => pattern.test(machine.journal), {
    timeoutMs: 60_000,
    explain: () => machine.journal,
  })

/** Somebody who pastes from the manual into a shell, and remembers which commands have not run yet. */
class Reader {
  readonly left = new Set(commands)
  readonly desk: NetworkMachine
  readonly #folder: string
  #exports = ''

  constructor(desk: NetworkMachine, folder: string) {
    this.desk = desk
    this.#folder = folder
  }

  /** Marks the lines of a script as run, and returns the script with the paths of this test. */
  take(script: string): string {
    for (const line of script.split('\n')) this.left.delete(line)
    return script.replaceAll('/var/lib/quorate', this.#folder)
  }

  /** Runs the lines in turn, with `more` after each, and returns the last one's output. An `export` lasts. */
  async paste(script: string, more = ''): Promise<string> {
    let output = ''
    for (const line of this.take(script).trim().split('\n')) {
      if (line.startsWith('export ')) this.#exports += `${line}\n`
      else output = await this.desk.succeed(`${this.#exports}${line} ${more}`)
    }
    return output
  }

  /** Runs the example in the help of a command. */
  example(command: string, more = ''): Promise<string> {
    const found = examples.find((line) => line.startsWith(`quorate ${command}`))
    if (found === undefined) throw new Error(`quorate ${command} has no example`)
    return this.paste(found, more)
  }

  read(name: string): string {
    return readFileSync(join(this.#folder, name), 'utf8')
  }

  save(name: string, text: string): void {
    writeFileSync(join(this.#folder, name), text)
  }
}

async function startPrometheus(reader: Reader): Promise<void> {
  const [token] = /[0-9a-f]{64}/.exec(await reader.paste(monitoring('user add')))!
  reader.save('quorate-token', `${token}\n`)
  reader.save('quorate-ca.pem', reader.read('ca.pem'))
  reader.save('alerts.yml', deployFile('prometheus/alerts.yml'))
  const job = monitoring('scheme: https')
    .replaceAll('/etc/prometheus/', '')
    .replaceAll(/^(?=.)/gm, '    ')
  reader.save(
    'prometheus.yml',
    deployFile('prometheus/prometheus.yml').replaceAll('15s', '1s') + job,
  )
  reader.desk.start(
    `${prometheusProgram('prometheus')} --config.file=prometheus.yml --web.listen-address=127.0.0.1:9090`,
  )
}

async function sendFromProgram(reader: Reader): Promise<void> {
  reader.save(
    'shop.mjs',
    `import { connect, topic } from 'quorate'
    ${security('connect(')}
    await client.producer().send(topic('orders'), 'hello')
    await client.close()`,
  )
  await reader.example('cert trust')
  await reader.desk.succeed('node shop.mjs')
}

async function unlockAndLock(reader: Reader): Promise<void> {
  await reader.example('cluster unlock')
  expect(await reader.desk.run('quorate doctor --check --credentials ada.json')).toMatchObject({
    exitCode: 1,
    stdout: expect.stringContaining('! the cluster is not locked'),
  })
  await reader.paste(security('cluster lock'), '--yes')
  expect(await reader.paste('quorate cluster status --server tls://10.0.0.3:4222')).toMatch(
    /( strict .*){3}, locked/s,
  )
}

async function changeGrantsAndQuotas(reader: Reader): Promise<void> {
  const explain = security('acl explain')
  const [question, answer] = explain.split('\n# ') as [string, string]
  expect(await reader.paste(question, '|| [ $? = 1 ]')).toBe(answer)
  await reader.example('user grant')
  expect(await reader.example('acl explain')).toContain('allowed by --produce invoices')
  await reader.example('user revoke')
  const described = await reader.example('user describe')
  expect(described).toContain('orders')
  expect(described).not.toContain('invoices')

  expect(await reader.example('user top')).toMatch(/^USER +SENDS +READS +CONNECTIONS +DISK$/m)
  await reader.example('user quota')
  for (const flag of ['--consume-rate 4MiB/s', '--max-connections 20', '--max-disk 10GiB'])
    expect(await reader.paste(quotas(flag))).toContain(`  ${flag}`)
  expect(await reader.paste(quotas('--default'))).toContain('--produce-rate 10MiB/s (default)')
}

/** Runs curl, and returns the whole response with its headers. */
function curl({ desk }: Reader, url: string, flags = ''): Promise<string> {
  return desk.succeed(
    `curl --silent --show-error --include --noproxy '*' --cacert ca.pem -H 'Content-Type: application/json' ${flags} '${url}'`,
  )
}

/** Logs in at n1, and returns the flag that makes curl send the cookie. */
async function cookieOf(reader: Reader, user: string): Promise<string> {
  const { password } = JSON.parse(reader.read(`${user}.json`))
  reader.save('login.json', JSON.stringify({ user, password }))
  const response = await curl(reader, 'https://10.0.0.1:8222/api/login', '--data @login.json')
  const header = /^set-cookie: (\S+); Max-Age=43200; HttpOnly; SameSite=Strict; Secure\r$/m
  expect(response).toMatch(header)
  return `--cookie '${header.exec(response)![1]}'`
}

const apiOfN2 = 'https://10.0.0.2:8222/api/v1'

async function useHttpApi(reader: Reader): Promise<void> {
  const cookie = await cookieOf(reader, 'billing')
  const records = `${apiOfN2}/topics/orders/records`
  expect(await curl(reader, records)).toMatch(/^HTTP\/1.1 401/)
  expect(await curl(reader, records, cookie)).toMatch(/^HTTP\/1.1 200.*hello/s)
  expect(await curl(reader, records, `${cookie} --data '{"value":"a"}'`)).toMatch(
    /^HTTP\/1.1 403.*user billing lacks produce/s,
  )
  expect(await curl(reader, `${apiOfN2}/cluster/changes/stream`, cookie)).toMatch(/^HTTP\/1.1 403/)
  expect(await curl(reader, records.replace('https', 'http'), cookie)).toMatch(
    /^HTTP\/1.1 403.*only over HTTPS/s,
  )
}

async function rotateSecrets(reader: Reader): Promise<void> {
  const isRefused = async (login: string): Promise<void> => {
    const { stderr } = await reader.desk.run(`quorate topic ls ${login}`)
    expect(stderr, login).toMatch(/^QUORATE_AUTHENTICATION/)
  }
  reader.save('billing-old.json', reader.read('billing.json'))
  await reader.paste(security('user rotate billing'))
  await isRefused('--credentials billing-old.json')
  const consume = 'quorate consume orders --group billing --max 1 --credentials billing.json'
  expect(await reader.desk.succeed(consume)).toContain('hello')

  await reader.desk.succeed('mv ada.json ada-lost.json')
  await reader.paste(security('user rotate ada'))
  await isRefused('--credentials ada-lost.json')
  await reader.desk.succeed('mv ada-new.json ada.json')

  reader.save('plan-old.json', reader.read('plan.json'))
  const cookie = await cookieOf(reader, 'ada')
  expect(await curl(reader, `${apiOfN2}/users`, cookie)).toMatch(/^HTTP\/1.1 200/)
  await reader.paste(security('rotate-secret'))
  expect(await curl(reader, `${apiOfN2}/users`, cookie)).toMatch(/^HTTP\/1.1 401/)
  await isRefused('--plan plan-old.json')
}

test(
  'a strict, locked cluster is created, used, scraped and given new secrets as the manual says',
  needs('network', 'prometheus', 'curl'),
  async () => {
    const folder = testFolder('secure-cluster')
    symlinkSync(
      resolve(import.meta.dirname, '../../../../node_modules'),
      join(folder, 'node_modules'),
    )
    const [desk, ...machines] = await NetworkMachine.network(folder, 3)
    const [first, , third] = machines as [NetworkMachine, NetworkMachine, NetworkMachine]
    const reader = new Reader(desk, folder)

    reader.save('hook.mjs', hook)
    const variables = ['', 'NODE_OPTIONS=--import=./hook.mjs', 'QUORATE_LOG_LEVEL=error']
    await reader.paste(installing('--new-plan'))
    const [format = ''] = reader.take(installing('--node n1')).split('\n')
    // Without the unit's `--listen`, a node listens at its address in the cluster plan.
    const [start] = /quorate server start --data \S+/.exec(reader.take(installing('[Service]')))!
    for (const [index, machine] of machines.entries()) {
      const own = (line: string) => line.replace(/\bn1\b/g, `n${index + 1}`)
      await machine.succeed(own(format))
      machine.start(`env QUORATE_HTTP=10.0.0.${index + 1}:8222 ${variables[index]} ${own(start)}`)
    }
    await untilLogged(first, /node\.started/)
    await reader.paste(installing('user add ada'))
    await reader.paste(security('user add shop'))
    await startPrometheus(reader)

    // The node notices its new certificate only after some seconds, so the other commands run meanwhile.
    reader.save('probe.mjs', probe)
    const issued = () => new X509Certificate(reader.read('n1/tls.pem'))
    const before = issued().serialNumber
    expect(await desk.succeed('node probe.mjs')).toBe(`${before}\n`)
    await first.succeed(reader.take(security('cert issue')))

    await sendFromProgram(reader)
    await changeGrantsAndQuotas(reader)

    // This comes before the first refusal, after which the cluster would not lock for five minutes.
    await unlockAndLock(reader)
    const refused = await desk.run('quorate consume orders --credentials shop.json')
    expect(refused.stderr).toMatch(/^QUORATE_PERMISSION/)
    // The audit log is written although this node logs only errors.
    await untilLogged(third, /"audit\.login","user":"ada"/)
    expect(third.journal).not.toContain('node.started')

    await useHttpApi(reader)
    await rotateSecrets(reader)
    await reader.example('user rm', '--yes')
    const users = await reader.example('user ls')
    expect(users).toContain('shop')
    expect(users).not.toContain('billing')
    expect([...reader.left]).toEqual([])

    await desk.succeed('openssl verify -x509_strict -purpose sslserver -CAfile ca.pem n1/tls.pem')
    await untilLogged(first, /tls\.loaded.*tls\.loaded/s)
    expect(issued().serialNumber).not.toBe(before)
    expect(await desk.succeed('node probe.mjs')).toBe(`${issued().serialNumber}\n`)
    reader.save('scraped.mjs', scraped)
    await desk.succeed('node scraped.mjs')

    const { secret, authority } = JSON.parse(reader.read('plan.json'))
    const secrets = [
      secret,
      JSON.parse(reader.read('plan-old.json')).secret,
      authority.key.split('\n')[2],
    ]
    for (const { journal } of machines) {
      expect(journal).not.toMatch(/tls\.host-not-named|PRIVATE KEY/)
      for (const text of secrets) expect(journal).not.toContain(text)
    }
  },
)

test(
  'the open cluster of installing.md needs --insecure, and no login',
  needs('network'),
  async () => {
    const folder = testFolder('open-cluster')
    const [desk, machine] = (await NetworkMachine.network(folder, 1)) as [
      NetworkMachine,
      NetworkMachine,
    ]
    const local = (line: string) => line.replaceAll('/var/lib/quorate', folder)
    // One node is enough to show what the flags do.
    const [newPlan] = installing('--new-plan').replace(' --secure', '').split(',')
    await desk.succeed(newPlan!)
    await machine.succeed(local(installing('--node n1').split('\n')[0]!))
    const start = local(/^ExecStart=(.*)/m.exec(installing('[Service]'))![1]!)
    expect((await machine.run(start)).stderr).toMatch(/^QUORATE_INSECURE_BIND/)
    machine.start(`${start} --insecure`)
    await untilLogged(machine, /raft\.leader-elected/)
    expect(await desk.succeed(installing('export QUORATE_SERVER'))).toContain('10.0.0.1:4222')
  },
)
