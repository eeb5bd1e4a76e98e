// `produce` with a delay, a timer, a key or a ttl, and `cancel`, beside one node of `quorate dev`.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Bench, type Dev } from '../../process/command-line.ts'

const bench = new Bench()
let dev: Dev
beforeAll(async () => {
  dev = await bench.dev(['--nodes', '1'])
})
afterAll(() => bench.clear())

const quorate = (line: string, input = '') =>
  bench.run(line.split(' '), { input, environment: { QUORATE_SERVER: dev.server } })

test('an input with a key is stored once, equal lines too, and one that was cut off is completed', async () => {
  const produce = 'produce loads -k k --idempotency-key monday'
  await quorate(produce, 'a\na\n')
  expect((await quorate(produce, 'a\na\nb\n')).stdout).toBe('3 records to loads, 2 stored before\n')
  const changed = await quorate(produce, 'a\nc\nb\n')
  expect(changed.stderr).toMatch(/QUORATE_IDEMPOTENCY_MISMATCH/)
  expect(changed.stderr).toContain('line 2')
  await quorate('produce loads --ttl 1ms', 'expired\n')
  expect((await quorate('consume loads')).stdout).toBe('a\na\nb\n')
})

test('a delay prints ids, and cancel tells by its exit code whether it was in time', async () => {
  const tooLong = await quorate('produce waits --delay 4000d', 'a\n')
  expect(tooLong.stderr).toContain('a delay can be at most 10 years')
  const past = JSON.parse(
    (await quorate('produce waits --delay 2020-01-01T00:00:00Z -o json', 'now\n')).stdout,
  )
  expect(Object.keys(past)).toEqual(['topic', 'id', 'deliverAt'])
  const { stdout } = await quorate('produce waits --delay 50d', 'a\nb\n')
  expect(stdout).toMatch(/^(?:waits\/\d\/h\S+\n){2}$/)
  const [id] = stdout.split('\n')
  expect(await quorate(`cancel ${id}`)).toMatchObject({ exitCode: 0, stdout: `cancelled ${id}\n` })
  expect((await quorate('consume waits --follow --max 1')).stdout).toBe('now\n')
  const late = await quorate(`cancel ${past.id} -o json`)
  expect([late.exitCode, JSON.parse(late.stdout)]).toEqual([1, { id: past.id, cancelled: false }])
  expect(dev.started.stderr).not.toContain('TimeoutOverflowWarning')
})

test('a timer is set, replaced by a schedule, looked up and cancelled by its name', async () => {
  const name = '-cart 17/größe'
  const named = (words: string[], input = '') =>
    bench.run([...words, `--timer=${name}`], { input, environment: { QUORATE_SERVER: dev.server } })
  const set = ['produce', 'timers', '--delay', '1h']
  const [none, two, otherKey, timer] = await Promise.all([
    named(set),
    named(set, 'a\nb\n'),
    named([...set, '--key', 'k'], 'a\n'),
    named(set, 'once\n'),
  ])
  expect(none.stderr).toContain('--timer takes one record, but the input has none')
  expect(two.stderr).toContain('line 2 has a second one')
  expect(otherKey.stderr).toContain('give no other key')
  const id = timer.stdout.trim()
  expect((await named(['trace', 'timers'])).stdout).toMatch(`${id}, timer ${name}: delayed until`)

  const rule = ['--cron', '0 9 1 1 *', '--time-zone', 'Asia/Tokyo', '--ttl', '12h', '-H', 'a=b']
  const schedule = JSON.parse((await named(['produce', 'timers', ...rule, '-ojson'], 'v\n')).stdout)
  expect(schedule).toEqual({
    topic: 'timers',
    timer: name,
    id: expect.any(String),
    deliverAt: expect.stringMatching(/-01-01T00:00:00.000Z$/),
  })
  const [table, json] = await Promise.all([
    quorate('delayed ls timers'),
    named(['delayed', 'ls', 'timers', '-ojson']),
  ])
  expect(table.stdout.split('\n').slice(1)).toEqual([
    expect.stringContaining(`${name}  0 9 1 1 * in Asia/Tokyo, ttl 12h`),
    '',
  ])
  expect(JSON.parse(json.stdout)).toMatchObject([{ id: schedule.id, headers: { a: 'b' } }])
  const [cancelled, unknown] = await Promise.all([
    named(['cancel', '--topic', 'timers']),
    quorate('cancel --topic timers --timer other'),
  ])
  expect(cancelled).toMatchObject({ exitCode: 0, stdout: `cancelled ${name} in timers\n` })
  expect(unknown).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('no such timer') })
  expect((await named(['delayed', 'ls', 'timers'])).stderr).toContain('has no pending timer')
})

test('a paused schedule is shown without a date, and only delayed fire delivers a timer', async () => {
  const set = (value: string) => quorate('produce jobs --timer yearly --every 365d', value)
  await Promise.all([set('old\n'), quorate('produce jobs --timer trial --delay 1h', 'over\n')])
  expect((await quorate('schedule pause jobs yearly')).stdout).toBe('paused yearly in jobs\n')
  const lists = ['schedule ls jobs', 'delayed ls jobs', 'trace jobs --timer yearly']
  const shown = [await set('tick\n'), ...(await Promise.all(lists.map((line) => quorate(line))))]
  for (const { stdout, stderr } of shown) {
    expect(stdout + stderr).toContain('paused')
    expect(stdout + stderr).not.toContain('9999-')
  }
  const refused = [
    'schedule run jobs trial',
    'schedule resume jobs trial',
    'delayed fire jobs --timer other',
  ]
  expect(await Promise.all(refused.map((line) => quorate(line)))).toMatchObject(
    ['no schedule named trial', 'no schedule named trial', 'no such timer'].map((text) => ({
      exitCode: 1,
      stdout: '',
      stderr: expect.stringContaining(text),
    })),
  )
  const [fired] = await Promise.all([
    quorate('delayed fire jobs --timer trial -o json'),
    quorate('schedule run jobs yearly'),
  ])
  expect(JSON.parse(fired.stdout)).toEqual({ topic: 'jobs', timer: 'trial', found: true })
  expect((await quorate('consume jobs')).stdout.trim().split('\n').sort()).toEqual(['over', 'tick'])
})
