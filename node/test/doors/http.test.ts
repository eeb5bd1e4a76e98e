import { connect } from 'node:net'
import { QuorateError } from '@quorate/protocol'
import { afterEach, describe, expect, test } from 'vitest'
import { type HttpDoor, openHttpDoor } from '../../src/doors/http/http.io.ts'
import { answerHttp, type HttpSources } from '../../src/doors/http/routes.ts'
import { connectionsPage, generalPage } from '../../src/doors/nats/monitoring.ts'
import { recordingLog, silentLog } from '../../src/observe/log.ts'
import { MemoryDoor } from './memory-door.ts'

const ok = [{ name: 'storage', ok: true }]
const sources: HttpSources = {
  live: () => ok,
  started: () => [...ok, { name: 'recovery', ok: false, detail: '3 of 7 replicas' }],
  ready: () => ok,
  metrics: () => ({ contentType: 'text/plain; version=0.0.4', body: 'quorate_up 1\n' }),
  nats: () => undefined,
}

describe('the answers of the HTTP door', () => {
  test('say ok when every check is, and list the checks when asked', () => {
    expect(answerHttp('GET', '/livez', sources)).toMatchObject({ status: 200, body: 'ok\n' })
    expect(answerHttp('GET', '/readyz?verbose', sources).body).toBe('[+] storage\nreadyz passed\n')
  })

  test('say 503 and why, unasked, when a check fails', () => {
    expect(answerHttp('GET', '/startupz', sources)).toMatchObject({
      status: 503,
      body: '[+] storage\n[-] recovery: 3 of 7 replicas\nstartupz failed\n',
    })
  })

  test('name what there is to whoever asks for something else', () => {
    const unknown = answerHttp('GET', '/metric\r\ns?x', sources)
    expect(unknown.status).toBe(404)
    expect(unknown.body).toBe(
      '/metric??s was not found; the available paths are / (the console), /api/v1/openapi.json, /livez, /startupz, /readyz (each takes ?verbose), /metrics, /healthz, /varz and /connz\n',
    )
    const posted = answerHttp('POST', '/livez', sources)
    expect(posted).toMatchObject({ status: 405, headers: { allow: 'GET, HEAD' } })
  })

  test('tell stock NATS tools whether the node works, and about it and its clients', () => {
    const health = answerHttp('GET', '/healthz?js-enabled-only=true', sources)
    expect([health.status, JSON.parse(health.body)]).toEqual([
      503,
      { status: 'unavailable', status_code: 503, error: 'recovery: 3 of 7 replicas' },
    ])
    expect(answerHttp('GET', '/varz', sources).status).toBe(503)

    const door = new MemoryDoor()
    const [quiet, busy] = [door.client({ name: 'quiet' }), door.client({ name: 'busy' })]
    door.pass(61_000)
    quiet.say('SUB a 1\r\n')
    busy.say('PUB a 2\r\nhi\r\n')
    const monitored = () => door.door.monitored(1_800_000_000_000)
    const working = {
      ...sources,
      started: () => ok,
      nats: () => ({
        varz: () => generalPage(monitored()),
        connz: (query: URLSearchParams) => connectionsPage(monitored(), query),
      }),
    }
    const read = (path: string) => JSON.parse(answerHttp('GET', path, working).body)
    expect(read('/healthz')).toEqual({ status: 'ok' })
    expect(read('/varz')).toMatchObject({
      server_name: 'n1',
      connections: 2,
      in_msgs: 1,
      out_bytes: 2,
      subscriptions: 1,
      uptime: '1m1s',
    })
    const names = (query: string) =>
      read(`/connz?${query}`).connections.map(({ name }: { name: string }) => name)
    expect(names('')).toEqual(['quiet', 'busy'])
    expect(names('sort=msgs_from&limit=1')).toEqual(['busy'])
    expect(names('offset=1')).toEqual(['busy'])
    expect(read('/connz?cid=1&subs=1').connections).toMatchObject([
      { ip: '127.0.0.1', port: 50_000, out_msgs: 1, uptime: '1m1s', subscriptions_list: ['a'] },
    ])
    for (const query of ['limit=x', 'sort=beauty']) {
      expect(answerHttp('GET', `/connz?${query}`, working).status).toBe(400)
    }
  })
})

describe('the HTTP door', () => {
  let door: HttpDoor | undefined
  afterEach(() => door?.close())

  function open(from: HttpSources, address = '127.0.0.1:0', log = silentLog): Promise<HttpDoor> {
    const { promise, resolve, reject } = Promise.withResolvers<HttpDoor>()
    openHttpDoor({ address, sources: from, log }, (error, opened) => {
      if (opened === undefined) reject(error)
      else resolve(opened)
    })
    return promise
  }

  function raw(address: string, bytes: string): Promise<string> {
    const { promise, resolve } = Promise.withResolvers<string>()
    let text = ''
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1', () => socket.write(bytes))
    socket.setEncoding('utf8').on('data', (chunk) => {
      text += chunk
    })
    socket.on('error', () => {}).on('close', () => resolve(text))
    return promise
  }

  test('serves health and metrics, and no body for HEAD', async () => {
    door = await open(sources)
    const metrics = await fetch(`http://${door.address}/metrics`)
    expect(metrics.headers.get('content-type')).toBe('text/plain; version=0.0.4')
    expect(await metrics.text()).toBe('quorate_up 1\n')
    const head = await fetch(`http://${door.address}/readyz`, { method: 'HEAD' })
    expect(head.status).toBe(200)
    expect(head.headers.get('content-length')).toBe('3')
    const posted = await fetch(`http://${door.address}/readyz`, { method: 'POST', body: 'x' })
    expect(posted.status).toBe(405)
  })

  test('answers what is no HTTP, and a head that is too large', async () => {
    door = await open(sources)
    expect(await raw(door.address, 'CONNECT {"verbose":true}\r\n\r\n')).toMatch(
      /^HTTP\/1.1 400 Bad Request\r\n.*this port speaks HTTP/s,
    )
    const large = `GET / HTTP/1.1\r\nhost: x\r\nlarge: ${'x'.repeat(20_000)}\r\n\r\n`
    expect(await raw(door.address, large)).toMatch(/^HTTP\/1.1 431 /)
    expect((await fetch(`http://${door.address}/livez`)).status).toBe(200)
  })

  test('ends a connection on which a request stays half-sent, or none comes', async () => {
    const { promise, resolve, reject } = Promise.withResolvers<HttpDoor>()
    const options = { address: '127.0.0.1:0', sources, log: silentLog, requestTimeoutMs: 100 }
    openHttpDoor(options, (error, opened) =>
      opened === undefined ? reject(error) : resolve(opened),
    )
    door = await promise
    const beganMs = performance.now()
    const halves = [
      '',
      'GET /livez HTTP/1.1\r\nhost: x',
      'POST /livez HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\nx',
    ]
    await Promise.all(halves.map((bytes) => raw(door!.address, bytes)))
    expect(performance.now() - beganMs).toBeLessThan(5000)
  })

  test('answers 500 and logs when a check throws, and goes on', async () => {
    const log = recordingLog()
    const broken = {
      ...sources,
      ready: () => {
        throw new Error('defect')
      },
    }
    door = await open(broken, '127.0.0.1:0', log)
    expect((await fetch(`http://${door.address}/readyz`)).status).toBe(500)
    expect(log.records).toMatchObject([{ level: 'error', event: 'http.answer-failed' }])
    expect((await fetch(`http://${door.address}/livez`)).status).toBe(200)
  })

  test('names a port that is taken and an address that is none', async () => {
    door = await open(sources)
    await expect(open(sources, door.address)).rejects.toMatchObject({ code: 'QUORATE_PORT_IN_USE' })
    expect(() => openHttpDoor({ address: 'nonsense', sources, log: silentLog }, () => {})).toThrow(
      QuorateError,
    )
  })
})
