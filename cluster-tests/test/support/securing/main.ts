// Secures a running cluster under load with the real commands, rotates each kind of secret, and then searches
// everything that was shown for those secrets. securing.test.ts runs it in an empty directory, and in network and
// process namespaces of its own, because a node requires TLS only on an address beyond loopback.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import tls from 'node:tls'
import { inspect } from 'node:util'
import { connect } from '@quorate/client'
import { type Program, Programs } from './programs.ts'
import { nodeIds, Site, servers, until } from './site.ts'

const site = new Site()
const programs = new Programs()
const secrets = new Set<string>()
const quorate = site.quorate.bind(site)
const read = (file: string): string => readFileSync(file, 'utf8')
const note = (what: string): void => console.log(`${Math.round(performance.now())} ms: ${what}`)
const json = (file: string) => JSON.parse(read(file))
const grants: Record<Program, string> = {
  shop: '--produce orders',
  billing: '--consume orders --group billing',
  stock: '--produce orders',
}
const names = Object.keys(grants) as Program[]
/** The current credentials file of each user. */
const files = { ada: 'ada.json', shop: 'shop.json', billing: 'billing.json', stock: 'stock.json' }

/** Remembers the secrets, keys and verifiers that exist now, because later steps replace them. */
function collectSecrets(): void {
  const { secret, authority } = json('plan.json')
  const keys = [authority.key, read('n1/tls.pem'), read('n2/tls.pem'), read('n3/tls.pem')]
  const passwords = Object.values(files).map((file) => json(file).password)
  // Salts are shorter. They are not secret, and an admin needs one to give a user a second password.
  const verifiers = read('n1/access').match(/[0-9a-f]{64,}/g) ?? []
  assert(verifiers.length >= 16)
  // The second line of a key is past the bytes that all keys have in common.
  const keyLines = keys.map((pem) => /PRIVATE KEY-+\n.*\n(.*)/.exec(pem)![1])
  for (const each of [secret, ...passwords, ...verifiers, ...keyLines]) secrets.add(each)
}

/** Runs `change`, and demands that no link between nodes breaks meanwhile. */
async function withoutBrokenLinks(change: () => Promise<unknown>): Promise<void> {
  const before = site.count(/mesh\.link-down/)
  await change()
  assert.equal(site.count(/mesh\.link-down/), before)
}

async function issueCertificates(): Promise<void> {
  const before = site.count(/tls\.loaded/)
  await Promise.all(nodeIds.map((id) => quorate(`cert issue --plan plan.json --data ${id}`)))
  await until('all nodes use their certificates', () => site.count(/tls\.loaded/) === before + 3)
}

/** Restarts all programs with the current `ca.pem`. */
async function handOutAuthority(): Promise<void> {
  for (const file of Object.values(files))
    writeFileSync(file, JSON.stringify({ ...json(file), ca: read('ca.pem') }))
  for (const name of names) await programs.start(name, files[name])
}

async function refused(options: Parameters<typeof connect>[1], code: string): Promise<void> {
  const error = await connect(servers[0]!, options).then(
    (client) => client.close(),
    (thrown) => thrown,
  )
  assert.equal(error?.code, code)
  site.shown.push({ source: 'an error of the client', text: inspect(error, { depth: 9 }) })
}

async function monitor(): Promise<void> {
  const { user, password, ca } = json(files.ada)
  await site.monitor(async (url) => {
    const [response] = await once(
      get(`https://${url}`, { ca, auth: `${user}:${password}` }),
      'response',
    )
    assert.equal(response.statusCode, 200, url)
    return text(response)
  })
}

const steps: Record<string, () => Promise<unknown>> = {
  async 'start an open cluster'() {
    await quorate(`server format --new-plan plan.json --nodes ${servers.join(',')}`)
    for (const id of nodeIds) {
      await quorate(`server format --plan plan.json --node ${id} --data ${id}`)
      site.start(id, '--insecure')
    }
    await site.ready()
    await quorate(`topic create orders --partitions 3 --server ${servers[0]}`)
    for (const name of ['billing', 'shop', 'stock'] as const) await programs.start(name)
    const refusal = await quorate(
      `cluster rotate-secret --plan plan.json --server ${servers[0]}`,
      1,
    )
    assert.match(refusal, /must not travel unencrypted/)
  },
  async 'issue certificates'() {
    await quorate('cert authority --plan plan.json')
    // This has the effect of NODE_EXTRA_CA_CERTS.
    tls.setDefaultCACertificates([read('ca.pem')])
    await withoutBrokenLinks(async () => {
      await issueCertificates()
      await until('all 18 links use TLS', () => site.count(/mesh\.link-up.*over TLS/) >= 18)
    })
  },
  async 'add users'() {
    await quorate('user add ada --role admin --plan plan.json --out ada.json')
    const add = (name: Program) =>
      quorate(`user add ${name} ${grants[name]} --credentials ada.json --out ${files[name]}`)
    await Promise.all(names.map(add))
    for (const name of names) await programs.start(name, files[name])
    collectSecrets()
  },
  async lock() {
    // The programs were still anonymous for a moment after the first user was added, which counts as refusals.
    await quorate('cluster lock --yes --force --credentials ada.json')
    await refused({}, 'QUORATE_AUTHENTICATION')
  },
  async 'restart without --insecure'() {
    programs.areNodesRestarting = true
    for (const id of nodeIds) {
      note(`stop ${id}`)
      await site.stop(id)
      note(`start ${id}`)
      site.start(id)
      await site.ready()
      note(`${id} is ready`)
      await programs.check()
    }
    programs.areNodesRestarting = false
    await monitor()
  },
  async 'rotate a password'() {
    files.shop = 'shop-new.json'
    await quorate(`user rotate shop --credentials ada.json --out ${files.shop}`)
    await programs.start('shop', files.shop)
    collectSecrets()
    await quorate('user rotate shop --finish --credentials ada.json')
    await refused({ credentials: 'shop.json' }, 'QUORATE_AUTHENTICATION')
  },
  async 'rotate the cluster secret'() {
    copyFileSync('plan.json', 'stale.json')
    await withoutBrokenLinks(() => quorate('cluster rotate-secret --plan plan.json'))
    const { secret, nextSecret } = json('plan.json')
    assert.equal(nextSecret, undefined)
    assert.notEqual(secret, json('stale.json').secret)
    assert.match(
      await quorate('cluster rotate-secret --plan stale.json', 1),
      /QUORATE_AUTHENTICATION/,
    )
    // A copy that was made during the run only catches up.
    writeFileSync('stale.json', JSON.stringify({ ...json('stale.json'), nextSecret: secret }))
    await quorate('cluster rotate-secret --plan stale.json')
    assert.deepEqual(json('stale.json'), json('plan.json'))
    for (const id of nodeIds) assert.equal(read(`${id}/secret`), `${secret}\n`)
    await quorate('user ls --data n2')
  },
  async 'rotate the authority'() {
    // The plan is lost first, and the key of the authority with it.
    const [{ authority: _lost, ...plan }, trusted] = [json('plan.json'), read('ca.pem')]
    for (const file of ['plan.json', 'ca.pem']) rmSync(file)
    assert.match(await quorate('cluster rebuild-plan plan.json --data n2'), /authority .* --new/)
    assert.deepEqual(json('plan.json'), { ...plan, joined: [] })
    assert.equal(read('ca.pem'), trusted)
    await quorate('cert authority --plan plan.json --new')
    assert(read('ca.pem').startsWith(trusted))
    await handOutAuthority()
    await issueCertificates()
    await quorate('cert authority --plan plan.json --finish')
    // The programs now trust only the new authority.
    await handOutAuthority()
    collectSecrets()
    await monitor()
    await quorate('cluster status --credentials ada.json')
    await quorate('user describe shop --credentials ada.json -o json')
  },
}

try {
  for (const [name, step] of Object.entries(steps)) {
    note(name)
    await step()
    await programs.check()
  }
  await programs.stop()
  console.log(programs.summary)
  await Promise.all(nodeIds.map((id) => site.stop(id)))
  await quorate('storage verify n1')
  assert.match(await quorate('storage dump n1'), /\$metadata/)
  await quorate('storage dump n1 -o jsonl')
  assert(site.shown.some(({ text }) => text.includes('audit.change')))
  const leaks = site.shown.filter(({ text }) =>
    [...secrets].some((secret) => text.includes(secret)),
  )
  assert.deepEqual(
    leaks.map(({ source }) => source),
    [],
  )
  console.log(`searched ${site.shown.length} texts for ${secrets.size} secrets`)
} catch (error) {
  console.error(error)
  for (const id of nodeIds) console.error(site.log(id).slice(-1500))
  // The other processes end with this one, because it is the first of their namespace.
  process.exit(1)
}
