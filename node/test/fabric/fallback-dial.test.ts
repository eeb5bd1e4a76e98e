// The choice between a direct link and the fabric, with networks whose every step the test decides.
import { Simulation } from '@quorate/actors/testing'
import { expect, test } from 'vitest'
import { dialWithFallback } from '../../src/fabric/fallback-dial.ts'
import type { LinkHandlers, NetworkLink } from '../../src/mesh/network.ts'

class Way {
  isDestroyed = false
  handlers: LinkHandlers | undefined
  readonly #link: NetworkLink
  #open: ((link: NetworkLink) => void) | undefined

  constructor(peer: string) {
    const destroy = (): void => {
      this.isDestroyed = true
    }
    this.#link = { peer, destroy } as NetworkLink
  }

  connect(_address: string, handlers: LinkHandlers, open: (link: NetworkLink) => void): void {
    this.handlers = handlers
    this.#open = open
  }

  open(): void {
    this.#open!(this.#link)
  }

  greet(): void {
    this.handlers!.data(Buffer.from('INFO'))
  }

  fail(code: string | undefined): void {
    this.handlers!.closed(code === undefined ? code : Object.assign(new Error(code), { code }))
  }
}

function dial() {
  const simulation = new Simulation('dial')
  const [direct, fabric] = [new Way('direct'), new Way('fabric')]
  const seen: string[] = []
  dialWithFallback(
    { direct, fabric, host: simulation.host('n1') },
    'n2:4222',
    {
      data: (chunk) => seen.push(String(chunk)),
      closed: (error) => seen.push(`closed ${(error as NodeJS.ErrnoException | undefined)?.code}`),
    },
    (link) => seen.push(link.peer),
    { timeoutMs: 2_000 },
  )
  return { direct, fabric, seen, pass: (ms: number) => simulation.runUntil(simulation.nowMs + ms) }
}

test('the fabric is not dialled if the direct link answers', () => {
  const { direct, fabric, seen, pass } = dial()
  direct.open()
  direct.greet()
  pass(5_000)
  expect([fabric.handlers, direct.isDestroyed]).toEqual([undefined, false])
  direct.fail('ECONNRESET')
  expect(seen).toEqual(['direct', 'INFO', 'closed ECONNRESET'])
})

test.each([
  ['ECONNREFUSED', 'ECONNREFUSED', 'ECONNREFUSED'],
  ['ECONNREFUSED', 'ENETDOWN', 'ENETDOWN'],
  ['ENOTFOUND', 'ECONNREFUSED', 'ENOTFOUND'],
  [undefined, 'ECONNREFUSED', 'ECONNRESET'],
])('%s directly and %s over the fabric count as %s', (first, second, code) => {
  const { direct, fabric, seen, pass } = dial()
  direct.fail(first)
  expect(seen).toEqual([])
  fabric.fail(second)
  pass(5_000)
  expect(seen).toEqual([`closed ${code}`])
})

test.each([
  ['before', true],
  ['after', false],
])('a direct attempt that hangs %s it is connected gives way to the fabric', (_when, isLate) => {
  const { direct, fabric, seen, pass } = dial()
  if (!isLate) direct.open()
  pass(400)
  fabric.open()
  if (isLate) direct.open()
  expect([direct.isDestroyed, fabric.isDestroyed]).toEqual([true, false])
  direct.greet()
  direct.fail(undefined)
  fabric.greet()
  pass(5_000)
  expect(seen).toEqual(['fabric', 'INFO'])
})

test('a slow direct link is used if it answers before the fabric', () => {
  const { direct, fabric, seen, pass } = dial()
  pass(1_000)
  direct.open()
  direct.greet()
  fabric.open()
  fabric.fail(undefined)
  expect([direct.isDestroyed, fabric.isDestroyed]).toEqual([false, true])
  expect(seen).toEqual(['direct', 'INFO'])
})

test('a silent direct link and a refusal of the fabric are a timeout', () => {
  const { direct, fabric, seen, pass } = dial()
  direct.open()
  pass(400)
  fabric.fail('ECONNREFUSED')
  pass(1_600)
  expect(direct.isDestroyed).toBe(true)
  direct.fail(undefined)
  expect(seen).toEqual(['closed ETIMEDOUT'])
})
