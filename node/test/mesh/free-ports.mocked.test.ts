// Ports are drawn in rising order here, so that the test gets the lowest ones of the range.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { expect, test, vi } from 'vitest'
import { freePorts } from '../../src/mesh/free-ports.io.ts'

vi.mock('node:crypto', () => {
  let draws = 0
  return { randomInt: (first: number) => first + draws++ }
})

test('fetch can reach a server on each of the lowest free ports', async () => {
  for (const port of await freePorts(100)) {
    await using server = createServer((_request, response) => response.end()).listen(
      port,
      '127.0.0.1',
    )
    await once(server, 'listening')
    expect((await fetch(`http://127.0.0.1:${port}`)).status).toBe(200)
  }
})
