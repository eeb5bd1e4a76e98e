import { connect, topic } from '@quorate/client'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { Bench } from '../../process/command-line.ts'

const bench = new Bench()
afterAll(() => bench.clear())

test('an operator asks about a half message, reads why it is open, and decides it once', async () => {
  const { server } = await bench.dev(['--nodes', '1'])
  const quorate = (line: string) => bench.run([...line.split(' '), '--server', server])
  const client = await connect(server)
  onTestFinished(() => client.close({ signal: AbortSignal.abort() }))
  const orders = topic('orders', { codec: 'text' })
  const breaks = () => Promise.reject(new Error('the bank \u001b[2J is away'))
  const halves = await client.halfMessages(orders, { producerGroup: 'shop', check: breaks })
  await expect(halves.send('a', breaks)).rejects.toMatchObject({ code: 'QUORATE_UNDECIDED' })
  const { id } = (await client.admin.listTransactions())[0]!

  expect(JSON.parse((await quorate(`txn check ${id} -o json`)).stdout)).toEqual({
    id,
    decision: 'unknown',
  })
  expect((await quorate('txn ls')).stdout).toMatch(
    / half-message +orders +\d +open .* shop +\d +Error: the bank \\u001b\[2J is away$/m,
  )
  expect(await quorate(`txn rollback ${id}`)).toMatchObject({
    exitCode: 2,
    stderr: expect.stringContaining('--yes'),
  })
  expect(await quorate(`txn commit ${id.slice(-8)} --yes`)).toMatchObject({ exitCode: 0 })
  expect(await quorate(`txn rollback ${id} --yes`)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('committed before'),
  })
  expect((await client.stream(orders, { from: 'earliest' }).next()).value).toMatchObject({
    value: 'a',
  })
})
