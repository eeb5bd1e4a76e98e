// The commands of the pages, run in an order in which somebody would need them. Each is taken from its
// page by its first words. Options are added where a line would ask a question, take a fixed port or last
// for minutes; of two equal options the last one counts.
// The long tier runs the tools for testing and benchmarking, and the full tier all other commands.

import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { connect, TerminalError, topic } from '@quorate/client'
import { planOfSeed } from 'quorate/laboratory'
import { afterAll, expect, test } from 'vitest'
import { pageCommands, rowOf } from '../../../../quorate/test/docs/page-commands.ts'
import { isLongTier } from '../../../../scripts/testing/tier.ts'
import { Bench, type Started, until } from '../../process/command-line.ts'
import { Lines } from '../../process/lines.ts'
import { Terminal } from '../../process/terminal.ts'

const repository = resolve(import.meta.dirname, '../../../..')
const bench = new Bench()
afterAll(() => bench.clear())

const own = pageCommands.filter((command) => rowOf(command) === undefined).map(({ line }) => line)
const isTool = (line: string) => /\b(?:chaos|bench|completion|tsc)\b/.test(line)
const isOfDev = (line: string) => /\bdev\b|\.quorate|examples\//.test(line)

async function reader(name: string, chosen: (line: string) => boolean) {
  const terminal = await Terminal.open(bench, name)
  const lines = new Lines(own.filter(chosen))
  const run = (begin: string, more = '') => terminal.run(`${lines.take(begin)} ${more}`)
  const startNode = async (line: string): Promise<Started> => {
    const node = terminal.start(line)
    await node.printed('node.started')
    return node
  }
  return { terminal, lines, run, startNode }
}

/** Returns the id of a new dead letter of the group `shipping`. */
async function makeDeadLetter(server: string): Promise<string> {
  await using client = await connect(server)
  const orders = topic('orders', { codec: 'text' })
  await client.producer().send(orders, 'to Atlantis')
  await using messages = client.stream(orders, { group: 'shipping' })
  const { value: message } = await messages.next()
  await message!.fail(new TerminalError('Atlantis is no country'))
  return message!.id
}

async function manageGroups(terminal: Terminal, lines: Lines): Promise<void> {
  const run = (begin: string) => terminal.run(lines.take(begin))
  await run('quorate schedule ls')
  await terminal.run('quorate consume orders --group billing')
  await terminal.run('quorate consume orders --group shipping')
  const id = '$(echo later | quorate produce orders --delay 1h)'
  expect(await terminal.run(lines.take('quorate cancel').replace(/\S+$/, id))).toContain(
    'cancelled',
  )
  await terminal.run('echo later | quorate produce orders --delay 1h')
  const list = lines.take('quorate delayed ls').replace('reminders', 'orders')
  expect(await terminal.run(list)).toMatch(/^orders\/\d+\/h.*later$/m)
  await terminal.run('echo over | quorate produce orders --timer trial-42 --delay 1h')
  await terminal.run(lines.take('quorate delayed fire').replace('reminders', 'orders'))
  await terminal.run('echo tick | quorate produce orders --timer daily-report --every 365d')
  for (const change of ['pause', 'run', 'resume'])
    await terminal.run(lines.take(`quorate schedule ${change}`).replace('reports', 'orders'))
  await run('quorate group pause')
  expect(await run('quorate group ls')).toMatch(/"paused": ?true/)
  await run('quorate group resume')
  const watch = terminal.start(lines.take('quorate group describe'))
  await watch.printed('LAG')
  await terminal.interrupt(watch)
  await run('quorate group reset')
  await run('quorate dlq ls')
  const letter = await makeDeadLetter(terminal.server)
  expect(await terminal.run(lines.take('quorate dlq show').replace(/\S+$/, letter))).toContain(
    'Atlantis',
  )
  await run('quorate dlq replay')
  await run('quorate dlq rm')
  for (const begin of ['doctor', 'trace', 'group stacks', 'group park', 'park replay', 'park drop'])
    await run(`quorate ${begin}`)
  await terminal.run('quorate topic create orders-late --partitions 1')
  expect(await run('quorate group forward')).toContain('would forward')
  await run('quorate park ls billing')
  await run('quorate park ls')
  expect(await run('quorate cluster degrade')).toContain('degraded below')
  await terminal.run('quorate cluster degrade off')
  await run('quorate group rm')
}

async function decideHalfMessages(terminal: Terminal, lines: Lines): Promise<void> {
  await using client = await connect(terminal.server)
  const breaks = () => Promise.reject(new Error('the bank is away'))
  const halves = await client.halfMessages(topic('orders'), {
    producerGroup: 'shop',
    check: breaks,
  })
  await Promise.allSettled([halves.send(1, breaks), halves.send(2, breaks)])
  const [first, second] = await client.admin.listTransactions()
  const run = (begin: string, id = '') =>
    terminal.run(lines.take(begin).replace('7f3a09c2', id.slice(-8)))
  await run('quorate txn ls')
  await run('quorate txn check', first!.id)
  await run('quorate txn commit', first!.id)
  await run('quorate txn rollback', second!.id)
  expect(await client.admin.listTransactions()).toEqual([])
}

/** Loses the cluster plan, and demands that the rebuilt one has the same nodes. */
async function rebuildPlan(terminal: Terminal, lines: Lines): Promise<void> {
  const read = () => JSON.parse(readFileSync(join(terminal.folder, 'plan.json'), 'utf8'))
  // `left` may name an added node that was removed again, which the cluster has forgotten.
  const { left: _left, ...lost } = read()
  await terminal.run('rm plan.json')
  await terminal.run(lines.take('quorate cluster rebuild-plan'))
  expect(read()).toEqual(lost)
}

async function moveReplicasToN4(terminal: Terminal, lines: Lines): Promise<void> {
  const run = (begin: string) => terminal.run(lines.take(begin))
  // A rebalance uses only the nodes that are up, and a node that has just started is not connected yet.
  const status = () => terminal.run('quorate cluster status')
  await expect.poll(status, { timeout: 20_000 }).toMatch(/^n4 +yes +yes /m)
  expect(await run('quorate cluster rebalance --dry-run')).toContain('n4')
  await run('quorate cluster rebalance')
  await run('quorate cluster move-partition')
}

async function backUp(terminal: Terminal, lines: Lines): Promise<void> {
  const run = (begin: string) => terminal.run(lines.take(begin).replace('/backups/', 'backups/'))
  expect(await run('quorate backup create')).toContain('consistent')
  expect(await run('quorate backup ls')).toContain('consistent')
  await run('quorate backup verify')
}

if (!isLongTier) {
  test('a cluster on several machines is formed, used, changed and checked as the pages say', async () => {
    const isOwn = (line: string) => !isTool(line) && !isOfDev(line)
    const { terminal, lines, run, startNode } = await reader('machines', isOwn)
    const start = (host: string) =>
      lines.take(`quorate server start --data /var/lib/quorate/n1 --listen ${host}`)
    /** The pages show each line for n1 only. */
    const on = (node: string, line: string) =>
      line.replaceAll('n1', node).replaceAll('10.0.0.1', `10.0.0.${node.slice(1)}`)
    const setUp = async (node: string) => {
      await terminal.run(on(node, lines.take('quorate server format --plan plan.json --node n1')))
      return startNode(on(node, start('10.')))
    }
    const canStop = (node: string) => terminal.run(on(node, lines.take('until quorate')))
    // Granted only where the metadata wait for the node, which given-up.test.ts brings about.
    const giveUp = async (node: string) => {
      // Asked during an election it would be granted; a list of topics waits for the leader.
      expect(await run('quorate topic ls')).toContain('"orders"')
      const answer = await run(`quorate cluster give-up-node ${node}`, '--yes || [ $? = 2 ]')
      expect(answer).toContain(`replace ${node} instead`)
    }

    // This cluster is open. installed.test.ts and secure-cluster.test.ts run the line with `--secure`.
    await terminal.run(lines.take('quorate server format --new-plan').replace(' --secure', ''))
    const [n1, n2, n3] = await Promise.all([setUp('n1'), setUp('n2'), setUp('n3')])
    await run('quorate topic create')
    expect(await run("echo 'hello' | quorate produce")).toContain('"offset":0')
    expect(await run('quorate topic describe')).toContain('COMMIT-INDEX')
    expect(await run('npx quorate topic describe')).toContain('COMMIT-INDEX')
    expect(await run('npx quorate cluster status')).toContain('n3')
    await canStop('n2')
    await run('quorate cluster can-stop n2')

    await run('quorate cluster add-node n4')
    const n4 = await setUp('n4')
    await moveReplicasToN4(terminal, lines)
    await run('quorate cluster remove-node n4')
    expect(await terminal.interrupt(n4)).toBe(0)

    await canStop('n2')
    expect(await terminal.interrupt(n2)).toBe(0)
    await terminal.run('rm -r /var/lib/quorate/n2')
    await giveUp('n2')
    await rebuildPlan(terminal, lines)
    await run('quorate cluster replace-node n2')
    await setUp('n2')
    await canStop('n3')
    expect(await terminal.interrupt(n3)).toBe(0)
    await giveUp('n3')
    await run('quorate cluster replace-node n3')
    await rebuildPlan(terminal, lines)

    expect(await terminal.interrupt(n1)).toBe(0)
    expect(await run('quorate storage verify')).toContain('clean')
    await startNode(start('127.'))
    expect(await run('quorate consume')).toContain('"value":"hello"')
    expect(await run('quorate cluster status')).toContain('n2')
    expect(await run('quorate cluster status -o')).toContain('"n2"')
    await run('quorate topic alter')
    await backUp(terminal, lines)
    await manageGroups(terminal, lines)
    await decideHalfMessages(terminal, lines)
    await run('quorate topic rm')
    expect(await run('quorate cert authority --plan plan.json')).toContain('ca.pem')
    expect(await run('quorate cert issue --plan plan.json --data /var/lib/quorate/n1')).toContain(
      'tls.pem',
    )
    expect([...lines.left]).toEqual([])
  })

  test('a cluster of dev is looked into, opened again and given a node as the pages say', async () => {
    const { terminal, lines, run, startNode } = await reader('dev', isOfDev)
    const data = join(terminal.folder, '.quorate')
    const dev = async (line: string): Promise<Started> => {
      const started = terminal.start(`${line} --port 0 --http-port 0`)
      terminal.server = (await bench.devReady(started, data)).server
      return started
    }

    const first = await dev(lines.take('quorate dev --nodes'))
    const few = `-- --server ${terminal.server} --lines 1000 --topic orders`
    expect(await run('npm start', few)).toContain('every line once and in order')
    expect(await run('quorate dev isolate')).toContain('is isolated')
    expect(await run('quorate dev freeze')).toContain('is frozen')
    expect(await run('quorate dev status')).toContain('"state": "frozen"')
    expect(await run('quorate dev heal')).toContain('no longer frozen or isolated')
    expect(await run('quorate dev kill')).toContain('was killed')
    expect(await run('quorate dev restart')).toContain('is ready')
    expect(await terminal.interrupt(first)).toBe(0)
    expect(await run('quorate storage dump')).toContain('"index":1')
    expect(await run('quorate storage verify')).toContain('clean')

    await terminal.run('rm -f .quorate/dev.json')
    await dev(`${lines.take('npm run dev')} -- --data '${data}'`)
    await run('npx quorate cluster add-node')
    await run('npx quorate server format')
    await startNode(lines.take('npx quorate server start'))
    await until('n4 is up', async () => {
      const { nodes } = JSON.parse(await terminal.run('quorate cluster status -o json 2>/dev/null'))
      return nodes.some(({ node, up }: { node: string; up: boolean }) => node === 'n4' && up)
    })
    expect([...lines.left]).toEqual([])
  })
}

/** Of the plan with least to do among the first ones: plans.test.ts runs all kinds and sizes. */
function lightestSeed(): number {
  const weighed = Array.from({ length: 200 }, (_, index) => {
    const { nodes, steps, workload } = planOfSeed(index + 1)
    const sendsPerSecond = (1000 * workload.producers * workload.burst) / workload.everyMs
    return { seed: index + 1, work: nodes * (sendsPerSecond + workload.partitions + steps.length) }
  })
  return weighed.reduce((least, each) => (each.work < least.work ? each : least)).seed
}

if (isLongTier) {
  test('simulations, checks and other tools run as the pages say', async () => {
    const { terminal, lines, run } = await reader('tools', isTool)
    const seed = lightestSeed()
    const one = `--kind sim --first-seed ${seed} --seeds 1 --workers 1`
    await run('quorate chaos sim', one)
    await run('npm run chaos -- sim --seeds', one)
    await run('npm run chaos -- sim --kind', one)
    expect(await run('quorate chaos report')).toContain(': equal')
    expect(await run('npm run chaos -- report')).toContain(': equal')
    const replay = lines.take('quorate chaos replay').replace(/\d+/, String(seed))
    await terminal.run(`${replay} --kind sim --history history.jsonl`)
    const plan = join(repository, 'cluster-tests/mutants/ack-before-commit.json')
    await terminal.run(`cp '${plan}' plan.json`)
    expect(await run('npm run chaos -- replay')).toContain('elect')
    await run('quorate chaos check')
    const report = join(terminal.folder, 'limit')
    expect(await run('npm run bench', `--seconds 0.05 --out '${report}'`)).toContain('MB/s')
    expect(await run('source', '&& complete -p quorate')).toContain('-F')
    await terminal.run(`cd '${repository}' && ${lines.take('npx tsc')}`)
    expect([...lines.left]).toEqual([])
  })
}
