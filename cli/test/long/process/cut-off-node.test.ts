// What `doctor` and `cluster status` report, and their exit codes, before and after the node that they ask
// is cut off from its peers.
import { afterAll, expect, test } from 'vitest'
import { Bench, until } from '../../process/command-line.ts'

const bench = new Bench()
afterAll(() => bench.clear())

test('--check fails on a problem, and a node that is cut off does not blame the others', async () => {
  const { server, folder, file } = await bench.dev([])
  const run = (line: string, input = '') =>
    bench.run([...line.split(' '), '--server', server], { input })
  const exitCodes = (line: string) =>
    Promise.all([line, `${line} --check`].map(async (each) => (await run(each)).exitCode))
  const passes = (line: string) => async () => (await run(`${line} --check`)).exitCode === 0
  await run('topic create orders --partitions 1')
  await run('consume orders --group billing --yes')
  await until('the cluster is whole', passes('cluster status'))
  await until('the group is healthy', passes('doctor'))
  await run('produce orders', 'one\n')
  expect(await exitCodes('doctor')).toEqual([0, 1])
  expect((await run('group park billing --dry-run')).stderr).toMatch(/leaves out .* expired/)

  await bench.run(['dev', 'isolate', 'n1', '--data', folder])
  const cutOff = /no quorum: n1 cannot reach n2, n3, and may itself be .*\n.*ask another node/
  for (const line of ['cluster status', 'doctor']) {
    await until(`${line} says that n1 may be cut off`, async () =>
      cutOff.test((await run(line)).stdout),
    )
    expect(await exitCodes(line)).toEqual([0, 1])
  }

  // With all addresses, commands use a node that has a quorum, although n1 is listed first.
  const all = file.nodes.map(({ nats }) => nats).join(',')
  const runAtAll = (line: string) => bench.run([...line.split(' '), '--server', all])
  await until('n2 and n3 have a leader', async () => (await runAtAll('topic ls')).exitCode === 0)
  const status = JSON.parse((await runAtAll('cluster status -o json')).stdout)
  expect(status.answeredBy).toMatch(/^n[23]$/)
  await until('doctor names the missing node', async () =>
    (await runAtAll('doctor')).stdout.includes('~ n1 does not answer'),
  )
  expect((await runAtAll('topic create more --replicas 1')).exitCode).toBe(0)
})
