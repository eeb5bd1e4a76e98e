import { connect, memoryStore, TerminalError, topic, topics } from '@quorate/client'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { Bench } from '../../process/command-line.ts'

const bench = new Bench()
afterAll(() => bench.clear())

async function expectShown(quorate: (line: string) => Promise<unknown>, listed: string) {
  expect(
    await Promise.all(
      ['0', '0 -o jsonl', '0 -o raw', '9'].map((end) =>
        quorate(`dlq show shipping parcels/0/${end}`),
      ),
    ),
  ).toMatchObject([
    {
      exitCode: 0,
      stdout: expect.stringMatching(/no such country\n.*value \(1 byte\)\n {2}a\n$/s),
    },
    { stdout: listed },
    { stdout: 'a' },
    { exitCode: 1, stdout: '', stderr: expect.stringContaining('has no dead letter parcels/0/9') },
  ])
}

test('an operator finds a dead letter, takes records from its group, pauses, moves and removes it', async () => {
  const { server } = await bench.dev(['--nodes', '1'])
  const words = (line: string) => [...line.split(' '), '--server', server]
  const quorate = (line: string) => bench.run(words(line))
  const client = await connect(server)
  onTestFinished(() => client.close({ signal: AbortSignal.abort() }))
  const described = async () => (await client.admin.describeGroup('shipping'))[0]
  const parcels = topic('parcels', { codec: 'text' })
  await client.admin.createTopic(parcels, { partitions: 1 })
  const producer = client.producer()
  await Promise.all([...'abcd'].map((value) => producer.send(parcels, value)))
  const settings = { orderBy: 'partition', retry: { attempts: 3 }, rate: '5000/s' } as const
  for await (const message of client.stream(parcels, { group: 'shipping', ...settings })) {
    await message.fail(new TerminalError('no such country'))
    break
  }

  const letters = await quorate('dlq ls shipping --error country -o jsonl')
  expect(JSON.parse(letters.stdout)).toMatchObject({ id: 'parcels/0/0', value: 'a', attempts: 1 })
  await expectShown(quorate, letters.stdout)
  expect(
    await Promise.all(
      [
        'dlq replay shipping --dry-run',
        'dlq replay shipping',
        'dlq rm shipping --yes',
        'dlq rm shipping --id parcels/0/9 --yes -o jsonl',
      ].map((line) => quorate(line)),
    ),
  ).toMatchObject([
    { stdout: 'would replay 1 dead letter of shipping\n' },
    { exitCode: 2, stderr: expect.stringContaining('nothing was replayed') },
    { exitCode: 2, stderr: expect.stringContaining('--all') },
    { stdout: '{"group":"shipping","count":0,"dryRun":false}\n' },
  ])
  const unasked = await quorate('consume parcels --group shipping')
  expect(unasked).toMatchObject({
    exitCode: 2,
    stdout: '',
    stderr: expect.stringContaining('--yes'),
  })
  const taken = await quorate('consume parcels --group shipping --max 2 --yes')
  expect(taken).toMatchObject({ exitCode: 0, stdout: 'b\nc\n', stderr: '' })
  expect(await described()).toMatchObject({ ...settings, lag: 1, members: 0 })

  const watching = bench.start(words('group describe shipping --watch'))
  await watching.printed('! 1 dead letter: quorate dlq ls shipping')
  await quorate('group pause shipping')
  await watching.printed('! paused')
  watching.signal('SIGINT')
  expect(await watching.ended).toMatchObject({ exitCode: 0, stderr: '' })

  const reset = await quorate('group reset shipping parcels --to latest --partition 0 --yes')
  expect(reset.stderr).toContain(
    'repeats 0 records, skips 1, keeps 1 dead letter and 0 parked records',
  )
  expect((await quorate('group ls')).stdout).toMatch(
    /^shipping +parcels +partition +yes +0 +0 +- +1 +0 +0$/m,
  )
  await quorate('group rm shipping --yes')
  await expect(described()).rejects.toMatchObject({ code: 'QUORATE_UNKNOWN_GROUP' })
})

test('a reset warns that it overrides a store, and --keep-marks repeats no work', async () => {
  const { server } = await bench.dev(['--nodes', '1'])
  const client = await connect(server)
  onTestFinished(() => client.close({ signal: AbortSignal.abort() }))
  const invoices = topic('invoices', { codec: 'text' })
  await client.admin.createTopic(invoices, { partitions: 1 })
  await client.producer().send(invoices, 'a')
  const handled: string[] = []
  await client.consume(invoices, { group: 'billing', store: memoryStore() }, ({ value }) => {
    handled.push(value)
  })
  const lag = async () => (await client.admin.describeGroup('billing'))[0]!.lag
  const reset = async (flags: string): Promise<string> => {
    await expect.poll(lag, { timeout: 20_000 }).toBe(0)
    const line = `group reset billing invoices --to earliest ${flags} --server ${server}`
    return (await bench.run(line.split(' '))).stderr
  }
  expect(await reset('--dry-run')).toMatch(/warning: group billing uses a store.*--keep-marks/)
  expect(await reset('--keep-marks --yes')).toMatch(/still has marks.*\ngroup billing was reset/)
  await expect.poll(lag, { timeout: 20_000 }).toBe(0)
  expect(handled).toEqual(['a'])
})

test('a topic that `quorate consume` finds first inherits the settings of the pattern of its group', async () => {
  const { server } = await bench.dev(['--nodes', '1'])
  const client = await connect(server)
  onTestFinished(() => client.close({ signal: AbortSignal.abort() }))
  const settings = { orderBy: 'none', rate: '50/s', filter: { region: 'eu' } } as const
  await (await client.consume(topics('mail.*'), { group: 'mail', ...settings }, () => {})).close()
  const mails = topic('mail.new', { codec: 'text' })
  for (const region of ['us', 'eu']) {
    await client.producer().send(mails, region, { headers: { region } })
  }
  const taken = await bench.run(['consume', 'mail.new', '--group', 'mail', '--server', server])
  expect(taken).toMatchObject({ exitCode: 0, stdout: 'eu\n' })
  expect(await client.admin.describeGroup('mail')).toMatchObject([settings])
})

test('the commands show a raised size limit, and explain a dead letter that cannot be replayed', async () => {
  const { server } = await bench.dev(['--nodes', '1'])
  const quorate = (line: string) => bench.run([...line.split(' '), '--server', server])
  const client = await connect(server)
  onTestFinished(() => client.close({ signal: AbortSignal.abort() }))
  const created = await quorate('topic create scans --partitions 1 --max-message-bytes 4MiB')
  expect(created.stderr).toBe('scans also has --max-message-bytes 4MiB\n')
  const scans = topic('scans', { codec: 'text' })
  await client.producer({ compression: 'gzip' }).send(scans, 'x'.repeat(2_000_000))
  await client.admin.alterTopic(scans, { maxMessageBytes: 1_048_588 })
  await client.consume(scans, { group: 'ocr' }, () => {})
  await expect.poll(() => client.admin.listDeadLetters('ocr'), { timeout: 20_000 }).toHaveLength(1)
  expect(await quorate('dlq replay ocr --yes')).toMatchObject({
    exitCode: 0,
    stdout: 'replayed 0 dead letters of ocr\n',
    stderr: expect.stringContaining('such as scans/0/0, cannot be replayed'),
  })
})
