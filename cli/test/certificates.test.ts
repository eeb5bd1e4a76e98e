// The commands that make certificates, and the way in which a node loads them and other people's.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { duplexPair } from 'node:stream'
import { type ConnectionOptions, connect, type SecureContext, TLSSocket } from 'node:tls'
import { CertificateFiles } from '@quorate/node/config/certificate.io'
import { keyPairOf } from '@quorate/node/mesh/key-pair.io'
import type { Certificate } from '@quorate/node/mesh/network'
import { recordingLog } from '@quorate/node/observe/log'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readIdentitySync } from '@quorate/node/storage/folder/identity'
import { parsePlan } from '@quorate/node/storage/folder/plan'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { rsaChain } from '../../node/test/certificate-chain.ts'
import { newAuthority, newNodeCertificate } from '../src/common/authority.ts'
import { hostsOf } from '../src/common/certificate-files.ts'
import { dataLogin } from '../src/common/owner-login.ts'
import {
  readPlanFile,
  withMembers,
  withoutNode,
  withPending,
  writePlanFile,
} from '../src/common/plan-file.ts'
import { withPlanLock } from '../src/common/plan-lock.ts'
import { runAuthority, runIssue } from '../src/server/cert.ts'
import { runFormat } from '../src/server/server.ts'
import { runTrust } from '../src/server/trust.ts'

const dayMs = 86_400_000
const nodes = '10.0.0.1:4222,[fd00::2]:4222,Three.example:4222'
let root: string
let plan: string
let data: string
let printed: string

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-certificates-'))
  plan = join(root, 'plan.json')
  data = join(root, 'n1')
  printed = ''
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    printed += text
    return true
  })
})
afterEach(() => {
  vi.useRealTimers()
  rmSync(root, { recursive: true, force: true })
})

const read = (name: string) => readFileSync(join(root, name), 'utf8')
const hosts = (node = 'n1') => hostsOf(new X509Certificate(read(`${node}/tls.pem`)))
const blocks = (text: string) => text.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----\n/g) ?? []

async function formatSecure(tlsName?: string[]): Promise<void> {
  await runFormat({ newPlan: plan, nodes, secure: true })
  await runFormat({ plan, node: 'n1', data, ...(tlsName && { tlsName }) })
}

function pairOf(certificate: string | Buffer, key?: string | Buffer): Certificate {
  const file = { name: '--tls-cert c', bytes: Buffer.from(certificate) }
  return keyPairOf(
    file,
    key === undefined ? file : { name: '--tls-key k', bytes: Buffer.from(key) },
  )
}

/** Runs a handshake in memory. Resolves with the protocol version, or with the code of the client's error. */
function handshake(pair: Certificate | undefined, ca: string, more: ConnectionOptions = {}) {
  const [near, far] = duplexPair()
  const secureContext = pair?.context as SecureContext
  const server = new TLSSocket(far as never, { isServer: true, secureContext }).on(
    'error',
    () => {},
  )
  const client = connect({ socket: near, host: 'localhost', ca, ...more })
  return new Promise<unknown>((resolve) => {
    client.on('secureConnect', () => resolve(client.getProtocol()))
    client.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code))
  }).finally(() => {
    client.destroy()
    server.destroy()
  })
}

describe('server format --secure', () => {
  test('gives a node a certificate that ca.pem verifies for every host of the plan', async () => {
    await formatSecure(['Bücher.example,[::3]'])
    expect(statSync(join(data, 'tls.pem')).mode & 0o777).toBe(0o600)
    const pair = pairOf(read('n1/tls.pem'))
    const named = ['10.0.0.1', 'fd00::2', 'three.example', 'xn--bcher-kva.example', '::3']
    expect(hosts()).toEqual([...named, 'localhost', '127.0.0.1', '::1'])
    for (const host of ['10.0.0.1', 'three.example'])
      expect(await handshake(pair, read('ca.pem'), { host })).toBe('TLSv1.3')
    expect(await handshake(pair, read('ca.pem'), { host: '10.0.0.4' })).toMatch(/ALTNAME_INVALID/)
    expect(Math.round((pair.expiresMs - Date.now()) / dayMs)).toBe(730)
    expect(Math.round((pair.chainExpiresMs! - Date.now()) / dayMs)).toBe(3653)
    for (const block of blocks(read('n1/tls.pem')).slice(0, 2))
      expect(new X509Certificate(block).validFromDate.getTime()).toBeLessThan(
        Date.now() - dayMs / 2,
      )
  })

  test("keeps the authority's key out of the data directory and of all output", async () => {
    await runFormat({ newPlan: plan, nodes, secure: true })
    const written = { ...readPlanFile(plan), nextSecret: 'e'.repeat(64) }
    writePlanFile(plan, written)
    await runFormat({ plan, node: 'n1', data })
    const keyLine = written.authority!.key.split('\n')[2]!
    const names = readdirSync(data, { recursive: true, encoding: 'utf8' }).map(
      (name) => `n1/${name}`,
    )
    const files = names.filter((name) => statSync(join(root, name)).isFile())
    for (const text of [...files.map(read), read('ca.pem'), printed])
      expect(text).not.toContain(keyLine)
    expect(read('n1/identity')).not.toMatch(/secret|authority/i)
    expect(readIdentitySync(createNodeDisk(), data).plan.locked).toBe(true)
  })

  test("never overwrites another cluster's ca.pem, and writes no plan then", async () => {
    await runFormat({ newPlan: plan, nodes, secure: true })
    const before = read('ca.pem')
    const other = join(root, 'other.json')
    const foreign = 'does not belong to this cluster'
    await expect(runFormat({ newPlan: other, nodes, secure: true })).rejects.toThrow(foreign)
    expect(existsSync(other)).toBe(false)
    await runFormat({ newPlan: other, nodes })
    await expect(runAuthority({ plan: other })).rejects.toThrow(foreign)
    expect(readPlanFile(other).authority).toBeUndefined()
    expect(read('ca.pem')).toBe(before)
  })

  test('the plan keeps all fields when nodes change, and an added node gets a certificate', async () => {
    await runFormat({ newPlan: plan, nodes, secure: true })
    const first = { ...readPlanFile(plan), nextSecret: 'e'.repeat(64) }
    const place = { incarnation: 'b'.repeat(16), metadataReplicaId: 9, sinceIndex: 9 }
    const n4 = { id: 'n4', address: '10.0.0.4:4222', ...place }
    const founders = first.nodes.map((node) => ({ ...node, metadataReplicaId: 1, sinceIndex: 0 }))
    writePlanFile(plan, withoutNode(withMembers(withPending(first, n4), [...founders, n4]), 'n3'))
    expect(readPlanFile(plan)).toEqual({ ...first, joined: [n4], left: ['n3'] })
    await runFormat({ plan, node: 'n4', data: join(root, 'n4') })
    expect(hosts('n4').slice(0, 4)).toEqual(['10.0.0.1', 'fd00::2', '10.0.0.4', 'localhost'])
  })

  test('a damaged plan is refused without showing a secret', async () => {
    await runFormat({ newPlan: plan, nodes, secure: true })
    const good = readPlanFile(plan)
    const { key, certificates } = good.authority!
    for (const [change, words] of [
      [{ authority: key }, 'authority: expected a JSON object'],
      [{ authority: { key, certificates: [key] } }, 'certificates in PEM form'],
      [{ authority: { key, certificates: [certificates[0] + key] } }, 'certificates in PEM form'],
      [{ authority: { key: key.slice(1), certificates } }, 'a private key in PEM form'],
      [{ nextSecret: 'e'.repeat(63) }, 'nextSecret: expected 64 lowercase hex digits'],
      [{ formatVersion: 5 }, 'for a locked cluster, but found 5'],
    ] as const)
      expect(() => parsePlan(JSON.stringify({ ...good, ...change }))).toThrow(
        new RegExp(`${words}$`),
      )
    writePlanFile(plan, { ...good, authority: { ...(await newAuthority('x')), certificates } })
    await expect(runFormat({ plan, node: 'n1', data })).rejects.toThrow('a key that is not its own')
    expect(existsSync(data)).toBe(false)
  })
})

describe('quorate cert', () => {
  test('secures a plan of an older feature level without changing anything else', async () => {
    await runFormat({ newPlan: plan, nodes })
    const old = { ...readPlanFile(plan), formatVersion: 1 }
    writePlanFile(plan, old)
    await expect(runFormat({ plan, node: 'n1', data, tlsName: ['a'] })).rejects.toThrow('has no')
    await runFormat({ plan, node: 'n1', data })
    await runAuthority({ plan })
    const secured = readPlanFile(plan)
    expect(secured).toEqual({ ...old, authority: expect.anything() })
    await runAuthority({ plan })
    expect(readPlanFile(plan)).toEqual(secured)
    await runIssue({ plan, data })
    expect(printed).toContain('if other nodes need a new certificate too')
    expect(await handshake(pairOf(read('n1/tls.pem')), read('ca.pem'))).toBe('TLSv1.3')
  })

  test('replaces an authority in steps, and then no longer trusts the old one', async () => {
    await formatSecure()
    const [oldPair, stolen] = [pairOf(read('n1/tls.pem')), readPlanFile(plan).authority!]
    await runAuthority({ plan, new: true })
    expect(readPlanFile(plan).authority!.key).not.toBe(stolen.key)
    await runIssue({ plan, data })
    const newPair = pairOf(read('n1/tls.pem'))
    expect(printed).toContain(`added the authority "${newPair.issuer}"`)
    for (const pair of [oldPair, newPair])
      expect(await handshake(pair, read('ca.pem'))).toBe('TLSv1.3')
    await runAuthority({ plan, finish: true })
    expect(await handshake(newPair, read('ca.pem'))).toBe('TLSv1.3')
    expect(await handshake(oldPair, read('ca.pem'))).toBe('SELF_SIGNED_CERT_IN_CHAIN')
  })

  test('a plan that has lost its authority does not silently replace the one that clients trust', async () => {
    await formatSecure()
    const { authority: _lost, ...rest } = readPlanFile(plan)
    writePlanFile(plan, rest)
    await expect(runAuthority({ plan })).rejects.toThrow('lacks its key')
    await runAuthority({ plan, new: true })
    expect(blocks(read('ca.pem'))).toHaveLength(2)
    expect(await handshake(pairOf(read('n1/tls.pem')), read('ca.pem'))).toBe('TLSv1.3')
  })

  test('waits for another command that changes the plan, and keeps its change', async () => {
    await formatSecure()
    const secret = 'b'.repeat(64)
    symlinkSync(plan, join(root, 'link.json'))
    let second: Promise<void> | undefined
    await withPlanLock(join(root, 'link.json'), async () => {
      const before = readPlanFile(plan)
      second = runAuthority({ plan, new: true })
      await vi.waitUntil(() => printed.includes('waiting for another command'), { interval: 2 })
      writePlanFile(plan, { ...before, secret })
    })
    await second
    expect(readPlanFile(plan).secret).toBe(secret)
    expect(readPlanFile(plan).authority?.certificates).toHaveLength(2)
    expect(existsSync(`${plan}.lock`)).toBe(false)
  })

  test('changes the file that a symbolic link names, and keeps its owner', async () => {
    await runFormat({ newPlan: plan, nodes })
    const link = join(root, 'link.json')
    symlinkSync(plan, link)
    if (process.geteuid?.() === 0) chownSync(plan, 1234, 1234)
    const { uid } = statSync(plan)
    await runAuthority({ plan: link })
    expect(readPlanFile(plan).authority).toBeDefined()
    expect(statSync(plan)).toMatchObject({ uid, mode: 0o100600 })
  })

  test('a renewal has a new key, and keeps only names that the authority has signed before', async () => {
    await formatSecure(['kept.example'])
    const key = blocks(read('n1/tls.pem')).at(-1)
    await runIssue({ plan, data })
    expect(hosts()).toContain('kept.example')
    expect(read('n1/tls.pem')).not.toContain(key)
    await runIssue({ plan, data, tlsName: ['other.example'] })
    expect(hosts().filter((host) => /kept|other/.test(host))).toEqual(['other.example'])
    const foreign = await newNodeCertificate(await newAuthority('x'), 'n1', ['bank.example'])
    writeFileSync(join(data, 'tls.pem'), foreign)
    await runIssue({ plan, data })
    expect(hosts()).not.toContain('bank.example')
  })

  test("the file belongs to the directory's owner, also if root issues it", async () => {
    await formatSecure()
    if (process.geteuid?.() === 0) chownSync(data, 65_534, 65_534)
    await runIssue({ plan, data })
    expect(statSync(join(data, 'tls.pem'))).toMatchObject({
      uid: statSync(data).uid,
      mode: 0o100600,
    })
  })

  test("refuses another cluster's data directory", async () => {
    await formatSecure()
    writePlanFile(plan, { ...readPlanFile(plan), clusterId: 'f'.repeat(16) })
    await expect(runIssue({ plan, data })).rejects.toMatchObject({ code: 'QUORATE_WRONG_CLUSTER' })
  })

  test('refuses a plan with an older secret or authority, but renews a node that --finish has left behind', async () => {
    await formatSecure()
    const old = readPlanFile(plan)
    vi.setSystemTime(Date.now() + dayMs)
    await runAuthority({ plan, new: true })
    await runAuthority({ plan, finish: true })
    await runIssue({ plan, data })
    const [current, issued] = [readPlanFile(plan), read('n1/tls.pem')]
    const rotated = { ...current, secret: 'b'.repeat(64) }
    for (const outdated of [old, rotated]) {
      writePlanFile(plan, outdated)
      await expect(runIssue({ plan, data })).rejects.toThrow('is out of date')
    }
    expect(read('n1/tls.pem')).toBe(issued)
    writePlanFile(plan, { ...rotated, nextSecret: current.secret })
    await runIssue({ plan, data })
  })

  test('trust replaces only the authorities of a credentials file, and keeps its mode, owner and link', async () => {
    await formatSecure()
    const [file, link] = [join(root, 'ada.json'), join(root, 'link.json')]
    const fields = { user: 'ada', password: 'p', note: 'kept' }
    writeFileSync(file, JSON.stringify({ ...fields, ca: 'a/path.pem' }))
    chmodSync(file, 0o660)
    if (process.geteuid?.() === 0) chownSync(file, 1234, 1235)
    const { uid, gid, mode } = statSync(file)
    symlinkSync(file, link)
    writeFileSync(join(root, 'own.pem'), `a comment\r\n${read('ca.pem')}`)
    runTrust(join(root, 'own.pem'), [link])
    expect(JSON.parse(read('ada.json'))).toEqual({ ...fields, ca: read('ca.pem') })
    expect(statSync(file)).toMatchObject({ uid, gid, mode })
  })

  test('trust warns if a file keeps none of its authorities, but not during a rotation', async () => {
    await formatSecure()
    const [own, other] = [read('ca.pem'), (await newAuthority('0'.repeat(16))).certificates[0]!]
    const write = vi.spyOn(process.stderr, 'write').mockImplementation(() => true)
    const warns = (before: string, after: string): boolean => {
      write.mockClear()
      writeFileSync(join(root, 'ada.json'), JSON.stringify({ token: 't', ca: before }))
      writeFileSync(join(root, 'next.pem'), after)
      runTrust(join(root, 'next.pem'), [join(root, 'ada.json')])
      return write.mock.calls.join('').includes('ada.json trusts none of its earlier authorities')
    }
    expect([warns(own, own + other), warns(own + other, other)]).toEqual([false, false])
    expect(warns(own, other)).toBe(true)
  })

  test('trust changes nothing if it is given a key or any other wrong file', async () => {
    await formatSecure()
    const before = JSON.stringify({ token: 't' })
    writeFileSync(join(root, 'ada.json'), before)
    writeFileSync(join(root, 'leaf.pem'), blocks(read('n1/tls.pem'))[0]!)
    for (const [authority, other, words] of [
      ['n1/tls.pem', 'ada.json', 'holds a private key'],
      ['leaf.pem', 'ada.json', 'holds no authority'],
      ['plan.json', 'ada.json', 'is JSON'],
      ['ca.pem', 'plan.json', 'is a cluster plan'],
      ['ca.pem', 'ca.pem', 'is a PEM file'],
    ] as const) {
      const files = ['ada.json', other].map((name) => join(root, name))
      expect(() => runTrust(join(root, authority), files)).toThrow(words)
    }
    expect(read('ada.json')).toBe(before)
  })

  test('no certificate outlives its authority', async () => {
    await formatSecure()
    vi.setSystemTime(Date.now() + 3600 * dayMs)
    await runIssue({ plan, data })
    const { expiresMs, chainExpiresMs } = pairOf(read('n1/tls.pem'))
    expect(expiresMs).toBe(chainExpiresMs)
    expect(printed).toContain('the authority expires then')
    vi.setSystemTime(expiresMs)
    await expect(runIssue({ plan, data })).rejects.toThrow(/expired at .*cert authority --new/)
  })
})

const authority = await newAuthority('x')
const [ca = ''] = authority.certificates
const issue = (nowMs?: number) => newNodeCertificate(authority, 'n1', ['localhost'], nowMs)
const [leaf = '', , key = ''] = blocks(await issue())

describe("other people's files", () => {
  const exported = (type: 'sec1' | 'pkcs8', more = {}) =>
    createPrivateKey(key).export({ type, format: 'pem', ...more })
  const parameters =
    '-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n'

  test.each<[string, (string | Buffer)?, (string | Buffer)?]>([
    ['two files', leaf, key],
    ['the key first', key + leaf],
    ['SEC 1 with parameters', leaf, parameters + exported('sec1')],
    ['CRLF and a byte order mark', `\ufeff${leaf}\ufeff${key}`.replaceAll('\n', '\r\n')],
    ['UTF-16', Buffer.from(`\ufeff${leaf}${key}`, 'utf16le')],
    ['text around the blocks', `Bag Attributes\n  friendlyName: a\n${leaf}subject=x\n${key}bye`],
    ['indented', (leaf + key).replace(/^/gm, '    ')],
    ['no line breaks', (leaf + ca + key).replaceAll('\n', '')],
    ['escaped line breaks', JSON.stringify(leaf + key)],
  ])('are loaded: %s', async (_form, certificate = '', keyFile = undefined) => {
    expect(await handshake(pairOf(certificate, keyFile), ca)).toBe('TLSv1.3')
  })

  test('an RSA chain is served whole, in either order and key form', async () => {
    const { top, middle, own, key: rsa } = await rsaChain()
    for (const type of ['pkcs1', 'pkcs8'] as const) {
      for (const chain of [own + middle, top + middle + own])
        expect(await handshake(pairOf(chain, rsa.export({ type, format: 'pem' })), top)).toBe(
          'TLSv1.3',
        )
    }
  })

  test('TLS 1.2 is the oldest version', async () => {
    const pair = pairOf(leaf, key)
    expect(await handshake(pair, ca, { maxVersion: 'TLSv1.2' })).toBe('TLSv1.2')
    const old = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'ALL@SECLEVEL=0' } as const
    expect(await handshake(pair, ca, old)).toMatch(/PROTOCOL_VERSION/)
  })

  const locked = { cipher: 'aes-128-cbc', passphrase: 'word' }
  test.each<[string, string | Buffer, (string | Buffer)?]>([
    ['--tls-key k holds an encrypted key', leaf, exported('pkcs8', locked)],
    ['--tls-key k holds an encrypted key', leaf, exported('sec1', locked)],
    ['--tls-cert c is binary (DER or PKCS#12)', new X509Certificate(leaf).raw, key],
    ['--tls-key k is binary (DER or PKCS#12)', leaf, exported('pkcs8', { format: 'der' })],
    ['swap the values of --tls-cert and --tls-key', key, leaf],
    ['holds a key that matches no certificate in --tls-cert c', leaf, authority.key],
    ['holds no private key, only CERTIFICATE; give the key with --tls-key', leaf],
    ['only CERTIFICATE REQUEST', leaf.replaceAll('CERTIFICATE', 'CERTIFICATE REQUEST'), key],
    ['of the form OPENSSH PRIVATE KEY', leaf, key.replaceAll('PRIVATE', 'OPENSSH PRIVATE')],
    ['holds more than one private key', leaf + key + key],
    ['is incomplete', leaf + ca.slice(0, 200), key],
    ['certificate number 2 cannot be decoded', leaf + ca.replace(/\n.{64}/, ''), key],
    ['its private key cannot be decoded', leaf, key.replace(/\n.{64}/, '')],
    ['encoded in base64 once more', btoa(leaf), key],
    ['--tls-key k is empty', leaf, '\n'],
    ['is not PEM', 'hello'],
  ])('are refused with the cause: %s', (words, certificate, keyFile = undefined) => {
    expect(() => pairOf(certificate, keyFile)).toThrow(words)
    expect(() => pairOf(certificate, keyFile)).not.toThrow(/[A-Za-z0-9+/]{24}/)
  })
})

describe("the cluster's own files", () => {
  test('are understood by commands in any form that the node loads', async () => {
    await formatSecure(['extra.example'])
    const ca = read('ca.pem')
    const reversed = blocks(read('n1/tls.pem')).toReversed().join('')
    writeFileSync(join(data, 'tls.pem'), Buffer.from(`\ufeff${reversed}`, 'utf16le'))
    writeFileSync(join(root, 'ca.pem'), ca.replace(/^/gm, '  '))
    expect(dataLogin(data).ca).toBe(ca)
    await runAuthority({ plan })
    await runIssue({ plan, data })
    expect(hosts()).toContain('extra.example')
    expect(printed).not.toContain('warning')
  })

  test('are named if they are damaged', async () => {
    await formatSecure(['extra.example'])
    writeFileSync(join(data, 'tls.pem'), read('n1/tls.pem').replace(/\n.{64}/, ''))
    await runIssue({ plan, data })
    expect(printed).toContain('tls.pem is damaged: certificate number 1 cannot be decoded')
    writeFileSync(join(root, 'ca.pem'), read('ca.pem') + ca.slice(0, 200))
    await expect(runAuthority({ plan })).rejects.toThrow('ca.pem is incomplete')
  })
})

describe('a running node', () => {
  async function open(paths = {}, host = 'localhost') {
    const log = recordingLog()
    const files = await CertificateFiles.open({ data: root, ...paths }, ['localhost', host], log)
    const events = () => log.records.map(({ event }) => event)
    const reloaded = async (text?: string) => {
      if (text === undefined) rmSync(join(root, 'tls.pem'))
      else writeFileSync(join(root, 'tls.pem'), text)
      await files.reload()
      await files.reload()
      return files.current
    }
    return { files, events, reloaded }
  }

  test('notices a first certificate, keeps it while the file is bad, and logs each change once', async () => {
    const { files, events, reloaded } = await open()
    expect(files.current).toBeUndefined()
    const first = await reloaded(leaf + key)
    expect(await handshake(first, ca)).toBe('TLSv1.3')
    const expired = await issue(Date.now() - 800 * dayMs)
    for (const bad of [leaf + authority.key, expired, undefined])
      expect(await reloaded(bad)).toBe(first)
    expect(await reloaded(await issue())).not.toBe(first)
    expect(events()).toEqual(['tls.loaded', ...Array(3).fill('tls.reload-failed'), 'tls.loaded'])
  })

  test('switches to a certificate for the future once it is valid', async () => {
    const { files, reloaded } = await open()
    const first = await reloaded(leaf + key)
    expect(await reloaded(await issue(Date.now() + 5 * dayMs))).toBe(first)
    vi.setSystemTime(Date.now() + 5 * dayMs)
    await files.reload()
    expect(files.current).not.toBe(first)
  })

  test('follows a directory of symbolic links that is swapped, as in Kubernetes', async () => {
    const publish = async (version: string) => {
      const [certificate = '', , own = ''] = blocks(await issue())
      mkdirSync(join(root, version))
      writeFileSync(join(root, version, 'tls.crt'), certificate)
      writeFileSync(join(root, version, 'tls.key'), own)
      symlinkSync(version, join(root, '..data_tmp'))
      renameSync(join(root, '..data_tmp'), join(root, '..data'))
    }
    await publish('..1')
    for (const name of ['tls.crt', 'tls.key']) symlinkSync(`..data/${name}`, join(root, name))
    const { files, events } = await open({ tlsCert: `${root}/tls.crt`, tlsKey: `${root}/tls.key` })
    await publish('..2')
    await files.reload()
    expect(events()).toEqual(['tls.loaded', 'tls.loaded'])
  })

  test('logs a certificate that it leaves out, and reports the lifetime of the others', async () => {
    writeFileSync(join(root, 'tls.pem'), leaf + ca + key + ca.slice(1))
    const { files, events } = await open()
    expect(events()).toEqual(['tls.loaded', 'tls.certificate-skipped'])
    expect(files.current).toMatchObject({
      validFromMs: new X509Certificate(leaf).validFromDate.getTime(),
      chainValidFromMs: new X509Certificate(ca).validFromDate.getTime(),
    })
  })

  test('starts with an expired or misnamed certificate and warns, but not with an unusable file', async () => {
    writeFileSync(join(root, 'tls.pem'), await issue(Date.now() - 800 * dayMs))
    const { events } = await open({}, '10.0.0.1')
    expect(events()).toEqual(['tls.loaded', 'tls.not-valid', 'tls.host-not-named'])
    writeFileSync(join(root, 'tls.pem'), leaf)
    await expect(open()).rejects.toThrow('tls.pem holds no private key')
    await expect(open({ tlsCert: join(root, 'none') })).rejects.toThrow('none does not exist')
    await expect(open({ tlsCert: root })).rejects.toThrow('is not a regular file')
  })
})
