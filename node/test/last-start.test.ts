import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { addressesOf, parseServerConfig } from '../src/config/config.ts'
import { recallLastStart } from '../src/config/last-start.io.ts'
import { sizeLevel } from '../src/limits/level.ts'
import { freePorts } from '../src/mesh/free-ports.io.ts'
import { recordingLog } from '../src/observe/log.ts'
import { createNodeDisk } from '../src/storage/disk/disk.io.ts'

const planned = '127.0.0.1:4222'
const fabric = 'nats://127.0.0.1:1'
let data: string
let port: number
let listen: string
let http: string

beforeEach(async () => {
  data = mkdtempSync(join(tmpdir(), 'quorate-last-start-'))
  const [first, second] = await freePorts(2)
  port = first!
  listen = `127.0.0.1:${first}`
  http = `127.0.0.1:${second}`
})
afterEach(() => rmSync(data, { recursive: true }))

async function start(flags: Record<string, unknown> = {}, featureLevel: number = sizeLevel) {
  const log = recordingLog()
  const given = parseServerConfig({ flags: { data, ...flags }, environment: {} })
  const { config, remember } = await recallLastStart(createNodeDisk(), given, log)
  remember(featureLevel)
  const events = log.records.map(({ event, fields }) => ({ event, ...fields }))
  return { ...config, advertised: addressesOf(config, planned).advertise, events }
}

test('a node keeps its zone and its addresses until a start gives others', async () => {
  await start({ zone: 'east', listen, http, advertise: 'proxy:1' })
  const kept = { zone: 'east', listen, http, advertise: 'proxy:1' }
  for (const _ of [1, 2]) {
    const { events, ...config } = await start()
    expect(config).toMatchObject({ zone: 'east', listen: { port }, advertised: 'proxy:1' })
    expect(`127.0.0.1:${config.http?.port}`).toBe(http)
    expect(events).toEqual([{ event: 'node.options-recalled', ...kept }])
  }
  await start({ zone: 'west', listen })
  expect(await start()).toMatchObject({ zone: 'west', advertised: listen })
})

test('the zone -, a port of 0 and --http off leave nothing to remember', async () => {
  await start({ zone: 'east', listen, http })
  const forgetting = await start({ zone: '-', listen: '127.0.0.1:0', http: 'off' })
  expect(forgetting).toMatchObject({ zone: undefined, http: undefined })
  const defaults = { zone: undefined, advertised: planned, http: { port: 8222 }, events: [] }
  expect(await start()).toMatchObject(defaults)
})

test('a remembered address that cannot be used is reported, and is kept for a later start', async () => {
  await start({ listen, advertise: 'proxy:1' })
  const squatter = createServer()
  onTestFinished(() => void squatter.close())
  await new Promise<void>((resolve) => squatter.listen(port, '127.0.0.1', resolve))
  const ignored = { event: 'node.address-ignored', option: '--listen', address: listen }
  expect(await start()).toMatchObject({ advertised: planned, events: [ignored] })
  await new Promise((resolve) => squatter.close(resolve))
  expect(await start()).toMatchObject({ listen: { port }, advertised: 'proxy:1' })
})

test('a remembered address is not recalled if this start gives its port to another option', async () => {
  await start({ listen, http })
  const ignored = (option: string) => ({ event: 'node.address-ignored', option })
  const withKafka = await start({ kafkaListen: listen, http: 'off' })
  expect(withKafka).toMatchObject({ advertised: planned, events: [ignored('--listen')] })
  await start({ listen, http })
  expect(await start({ http: listen })).toMatchObject({ events: [ignored('--listen')] })
  await start({ listen, http })
  const moved = await start({ listen: http })
  expect(moved).toMatchObject({ http: { port: 8222 }, events: [ignored('--http')] })
})

test('an address beyond loopback is not recalled without --insecure or a certificate', async () => {
  await start({ listen: '0.0.0.0:1', advertise: 'host:1', http: '0.0.0.0:2', insecure: true })
  const ignored = { reason: 'it needs a certificate or --insecure' }
  const result = { listen: undefined, advertised: planned, http: { host: '127.0.0.1' } }
  expect(await start()).toMatchObject({ ...result, events: [ignored, ignored] })
})

test('--fabric alone closes the ports with one warning each, and the node keeps its name', async () => {
  await start({ listen, kafkaListen: '127.0.0.1:0' })
  const recalled = { event: 'node.options-recalled', advertise: listen }
  const closed = (option: string) => ({ event: 'node.port-closed', option })
  expect(await start({ fabric })).toMatchObject({
    listen: undefined,
    advertised: listen,
    events: [recalled, closed('--listen'), closed('--kafka-listen')],
  })
  expect((await start({ fabric })).events).toEqual([recalled])
})

test('nothing is stored before the feature level allows it, and a damaged file is ignored', async () => {
  await start({ zone: 'east' }, sizeLevel - 1)
  expect(readdirSync(data)).toEqual([])
  writeFileSync(join(data, 'last-start'), '{"zone":"east"}\n00000000\n')
  expect(await start()).toMatchObject({ zone: undefined, events: [] })
})
