import net from 'node:net'
import { chunksOf } from '@quorate/protocol'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { networkOfNode } from '../../src/mesh/network.io.ts'
import type { Listener, NetworkLink } from '../../src/mesh/network.ts'

const network = networkOfNode()
const open: { close(): void }[] = []
afterEach(() => {
  for (const each of open.splice(0)) each.close()
})

interface Accepted {
  readonly link: NetworkLink
  readonly chunks: Uint8Array[]
  readonly closed: Promise<Error | undefined>
}

function byteCount(chunks: readonly Uint8Array[]): number {
  return chunks.reduce((sum, chunk) => sum + chunk.byteLength, 0)
}

function listen(accepted: (end: Accepted) => void, address = '127.0.0.1:0'): Promise<Listener> {
  return new Promise((resolve, reject) => {
    network.listen(
      address,
      (link) => {
        const chunks: Uint8Array[] = []
        const { promise, resolve: closed } = Promise.withResolvers<Error | undefined>()
        accepted({ link, chunks, closed: promise })
        open.push({ close: () => link.destroy() })
        return { data: (chunk) => chunks.push(chunk), closed }
      },
      (error, listener) => {
        if (error !== undefined) return reject(error)
        open.push(listener)
        resolve(listener)
      },
    )
  })
}

interface Dialled extends Accepted {
  drained(): Promise<void>
}

function dial(address: string, timeoutMs?: number): Promise<Dialled> {
  return new Promise((resolve, reject) => {
    const chunks: Uint8Array[] = []
    const { promise, resolve: closed } = Promise.withResolvers<Error | undefined>()
    let drained = Promise.withResolvers<void>()
    network.connect(
      address,
      {
        data: (chunk) => chunks.push(chunk),
        closed: (error) => {
          closed(error)
          reject(error ?? new Error('closed'))
        },
        drained: () => {
          drained.resolve()
          drained = Promise.withResolvers()
        },
      },
      (link) => {
        open.push({ close: () => link.destroy() })
        resolve({ link, chunks, closed: promise, drained: () => drained.promise })
      },
      timeoutMs === undefined ? undefined : { timeoutMs },
    )
  })
}

async function pair(): Promise<{ near: Dialled; far: Accepted }> {
  const { promise, resolve } = Promise.withResolvers<Accepted>()
  const listener = await listen(resolve)
  const near = await dial(listener.address)
  return { near, far: await promise }
}

describe('links', () => {
  test('carry small and large pieces in order and gather what one turn writes', async () => {
    const { near, far } = await pair()
    const pieces = [3, 511, 512, 5, 200_000, 1, 1, 70_000, 2].map((size, index) =>
      new Uint8Array(size).fill(index + 1),
    )
    near.link.write(chunksOf(...pieces.slice(0, 5)))
    for (const piece of pieces.slice(5)) near.link.write(piece)
    const total = byteCount(pieces)
    expect(near.link.backlogBytes).toBe(total)
    near.link.end()
    expect(await far.closed).toBeUndefined()
    expect(Buffer.concat(far.chunks).equals(Buffer.concat(pieces))).toBe(true)
    expect(await near.closed).toBeUndefined()
  })

  test('deliver each chunk in memory of its own, which later reads leave unchanged', async () => {
    const { near, far } = await pair()
    const sent: Uint8Array[] = []
    for (const sizeBytes of [1, 100, 5000, 600_000, 7]) {
      sent.push(new Uint8Array(sizeBytes).fill(sent.length + 1))
      for (const { link } of [near, far]) link.write(sent.at(-1)!)
      await vi.waitUntil(() => byteCount([...near.chunks, ...far.chunks]) === 2 * byteCount(sent))
    }
    for (const { chunks } of [near, far]) {
      expect(Buffer.concat(chunks).equals(Buffer.concat(sent))).toBe(true)
      for (const chunk of chunks) expect(chunk.buffer.byteLength).toBe(chunk.byteLength)
    }
  })

  test('keep the order of bytes across pauses', async () => {
    const { near, far } = await pair()
    const sent = new Uint8Array(Uint32Array.from({ length: 1_000_000 }, (_, at) => at).buffer)
    near.link.write(sent)
    while (byteCount(far.chunks) < sent.byteLength) {
      far.link.pause()
      const count = far.chunks.length
      await new Promise(setImmediate)
      expect(far.chunks).toHaveLength(count)
      far.link.resume()
      await new Promise(setImmediate)
    }
    expect(Buffer.concat(far.chunks).equals(sent)).toBe(true)
  })

  test('queue a bounded number of bytes, however often they are resumed and paused again', async () => {
    const { near, far } = await pair()
    const push = vi.spyOn(net.Socket.prototype, 'push')
    far.link.pause()
    near.link.write(new Uint8Array(16 * 1024 * 1024))
    await vi.waitUntil(() => push.mock.calls.length > 0)
    for (let round = 0; round < 100; round += 1) {
      far.link.resume()
      far.link.pause()
      await new Promise(setImmediate)
    }
    const queuedBytes = byteCount(push.mock.calls.flatMap(([chunk]) => chunk ?? []))
    push.mockRestore()
    expect(queuedBytes).toBeLessThan(512 * 1024)
  })

  test('send batched bytes at once, and keep their order when the socket is full', async () => {
    const { near, far } = await pair()
    const sent: Uint8Array[] = []
    const write = (): void => {
      sent.push(new Uint8Array(4000).fill(sent.length))
      far.link.write(sent.at(-1)!, true)
    }
    write()
    expect(far.link.backlogBytes).toBe(0)
    while (far.link.backlogBytes < 100_000) write()
    await vi.waitUntil(() => byteCount(near.chunks) === byteCount(sent), 10_000)
    expect(Buffer.concat(near.chunks).equals(Buffer.concat(sent))).toBe(true)
  })

  test('notice that the other end closes while they are paused', async () => {
    const { near, far } = await pair()
    far.link.pause()
    near.link.end()
    expect(await far.closed).toBeUndefined()
  })

  test('carry 8 MiB both ways', async () => {
    const { near, far } = await pair()
    const half = new Uint8Array(4 * 1024 * 1024).map((_, index) => index % 251)
    near.link.write(chunksOf(half, half))
    far.link.write(chunksOf(half, half))
    // A link has no half-close: `end` also discards what the other side has not sent yet.
    await expect.poll(() => byteCount(near.chunks), { timeout: 20_000 }).toBe(2 * half.byteLength)
    near.link.end()
    await Promise.all([far.closed, near.closed])
    expect(byteCount(far.chunks)).toBe(2 * half.byteLength)
    expect(Buffer.concat(far.chunks).subarray(half.byteLength).equals(half)).toBe(true)
    expect(byteCount(near.chunks)).toBe(2 * half.byteLength)
  })

  test('many small writes of one turn arrive in few chunks', async () => {
    const { near, far } = await pair()
    for (let count = 0; count < 1_000; count++) near.link.write(Uint8Array.of(count % 256, 7))
    near.link.end()
    await far.closed
    expect(byteCount(far.chunks)).toBe(2_000)
    expect(far.chunks.length).toBeLessThan(5)
  })

  test('report a backlog while the other end does not read, and when it has drained', async () => {
    const { near, far } = await pair()
    far.link.pause()
    const block = new Uint8Array(16 * 1024 * 1024)
    near.link.write(block)
    await new Promise((resolve) => setImmediate(resolve))
    expect(near.link.backlogBytes).toBeGreaterThan(0)
    const drained = near.drained()
    far.link.resume()
    await drained
    expect(near.link.backlogBytes).toBe(0)
    near.link.end()
    await far.closed
    expect(byteCount(far.chunks)).toBe(block.byteLength)
  })

  test.each(['near', 'far'] as const)(
    'have no backlog once they are closed, after the %s end is destroyed',
    async (end) => {
      const ends = await pair()
      const { near, far } = ends
      far.link.pause()
      near.link.write(chunksOf(...Array.from({ length: 64 }, () => new Uint8Array(1024 * 1024))))
      await vi.waitUntil(() => near.link.backlogBytes < 64 * 1024 * 1024)
      expect(near.link.backlogBytes).toBeGreaterThan(0)
      ends[end].link.destroy()
      await near.closed
      expect(near.link.backlogBytes).toBe(0)
    },
  )

  test('show in their backlog what was taken of a large write, not only its end', async () => {
    const { near, far } = await pair()
    const mebibyte = 1024 * 1024
    near.link.write(chunksOf(...Array.from({ length: 64 }, () => new Uint8Array(mebibyte))))
    // More stays unread than the operating system keeps for the two ends.
    await vi.waitUntil(() => byteCount(far.chunks) >= 16 * mebibyte, {
      interval: 0,
      timeout: 10_000,
    })
    far.link.pause()
    expect(near.link.backlogBytes).toBeGreaterThan(0)
    expect(near.link.backlogBytes).toBeLessThan(50 * mebibyte)
  })

  test('destroy closes this end without error and the other end notices', async () => {
    const { near, far } = await pair()
    let sameTurn = true
    void near.closed.then(() => expect(sameTurn).toBe(false))
    near.link.destroy()
    sameTurn = false
    expect(await near.closed).toBeUndefined()
    await far.closed
    near.link.write(Uint8Array.of(1))
    near.link.end()
    expect(near.link.backlogBytes).toBe(0)
  })

  test('a reset by the other side is an error with its code', async () => {
    const server = net.createServer((socket) => socket.resetAndDestroy())
    open.push(server)
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as net.AddressInfo
    const error = await dial(`127.0.0.1:${port}`).then(
      ({ closed }) => closed,
      (refused: unknown) => refused,
    )
    expect(error).toMatchObject({ code: 'ECONNRESET' })
  })
})

describe('addresses', () => {
  test('port 0 becomes the port that was bound, and a closed listener refuses', async () => {
    const listener = await listen(() => {})
    expect(listener.address).toMatch(/^127\.0\.0\.1:[1-9]\d*$/)
    listener.close()
    await expect(dial(listener.address)).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  })

  test('a port in use is an error with its code', async () => {
    const { address } = await listen(() => {})
    await expect(listen(() => {}, address)).rejects.toMatchObject({ code: 'EADDRINUSE' })
  })

  test.each(['nonsense', ':4222', 'host:', 'host:70000', '::1:4222', 'host:1e3'])(
    '%s is refused on a later turn, for both uses',
    async (address) => {
      const failure = { code: 'QUORATE_INVALID_ARGUMENT' }
      await expect(dial(address)).rejects.toMatchObject(failure)
      await expect(listen(() => {}, address)).rejects.toMatchObject(failure)
    },
  )

  test('an attempt that takes too long ends with ETIMEDOUT, a made connection is left alone', async () => {
    const { address } = await listen(() => {})
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    try {
      const late = dial(address, 50)
      vi.advanceTimersByTime(50)
      await expect(late).rejects.toMatchObject({ code: 'ETIMEDOUT' })
      const { link } = await dial(address, 50)
      expect(vi.getTimerCount()).toBe(0)
      expect(link.peer).toBe(address)
    } finally {
      vi.useRealTimers()
    }
  })
})
