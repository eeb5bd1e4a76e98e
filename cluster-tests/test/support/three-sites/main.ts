// Makes a chaos run of the fault plan in the given file over the fabric of sites.ts. It prints the run's report as
// JSON, together with the sockets that each node had just before the first fault. It must run in a private network.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { ChaosRun } from '@quorate/laboratory/self-test/processes/chaos-run'
import { parsePlan, waitUntil } from 'quorate/laboratory'
import { enter, namespaces, startSites } from './sites.ts'

/** Returns the state and the remote host of each TCP socket in the node's network, apart from closed ones. */
function socketsOf(node: string): string[] {
  const [file, ...words] = [...enter(node), 'ss', '-Htan', 'exclude', 'time-wait']
  const lines = execFileSync(file!, words, { encoding: 'utf8' }).trim().split('\n')
  return lines
    .map((line) => line.split(/\s+/))
    .map((cells) => `${cells[0]} ${cells[4]?.split(':')[0]}`)
}

execFileSync('ip', ['link', 'set', 'lo', 'up'])
const run = new ChaosRun({
  plan: parsePlan(JSON.parse(readFileSync(process.argv[2]!, 'utf8'))),
  rate: Number(process.argv[3]),
  fabric: startSites,
  disks: false,
  keep: process.env['KEEP_DATA'] === '1',
  page: false,
  signal: new AbortController().signal,
  told: () => {},
})
const sockets = waitUntil('the load has begun', () => run.progress.phase !== 'starting', {
  timeoutMs: 120_000,
}).then(() => Object.fromEntries([...namespaces.keys()].map((node) => [node, socketsOf(node)])))
const { report } = await run.run()
// The processes that hold the namespaces would keep this one alive. They end when it does.
process.stdout.write(JSON.stringify({ ...report, sockets: await sockets }), () => process.exit(0))
