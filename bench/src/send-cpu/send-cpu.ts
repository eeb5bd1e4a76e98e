// `npm run bench -- send-cpu --checkout NAME=DIR`: compares the client's CPU time per `send` with that of another
// checkout. A process keeps its luck with the compiler for its whole life, so each round starts a new pair of them.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { PlannedCluster } from '@quorate/cluster-tests'
import { parseCheckout } from '../checkout.ts'
import type { Outcome } from '../report.ts'
import { median, medianInterval, rounded } from '../statistics.ts'

const ownRoot = resolve(import.meta.dirname, '../../..')
const topicName = 'bench'
const warmUpTurns = 8
const measuredTurns = 28

export async function sendCpu(rounds: number, checkouts: readonly string[] = []): Promise<Outcome> {
  if (checkouts.length !== 1) throw new Error('send-cpu needs exactly one --checkout NAME=DIR.')
  const other = parseCheckout(checkouts[0]!)
  await using cluster = await PlannedCluster.start({ nodes: 1 })
  await (await cluster.connect()).admin.createTopic(topicName, { partitions: 1, replicas: 1 })
  const pairs: { readonly ownMicroseconds: number; readonly otherMicroseconds: number }[] = []
  for (let round = 0; round < rounds; round += 1) {
    await using own = new Sender(ownRoot, cluster.servers)
    await using theirs = new Sender(other.root, cluster.servers)
    await Promise.all([own.ready, theirs.ready])
    for (let turn = 0; turn < warmUpTurns + measuredTurns; turn += 1) {
      const order = (round + turn) % 2 === 0 ? [own, theirs] : [theirs, own]
      for (const sender of order) await sender.takeTurn()
    }
    pairs.push({ ownMicroseconds: own.microseconds, otherMicroseconds: theirs.microseconds })
    const both = [own, theirs].map(({ microseconds }) => rounded(microseconds))
    process.stderr.write(`${round + 1}. this checkout ${both[0]} µs, ${other.name} ${both[1]} µs\n`)
  }
  const ratios = pairs.map((pair) => pair.ownMicroseconds / pair.otherMicroseconds)
  const table = {
    title: 'CPU time of the client per send',
    columns: ['this checkout', other.name, 'ratio', '95% confidence interval'],
    rows: [
      [
        `${rounded(median(pairs.map((pair) => pair.ownMicroseconds)))} µs`,
        `${rounded(median(pairs.map((pair) => pair.otherMicroseconds)))} µs`,
        rounded(median(ratios), 3),
        medianInterval(ratios)
          ?.map((bound) => rounded(bound, 3))
          .join(' to ') ?? 'too few rounds',
      ],
    ],
  }
  return { tables: [table], raw: { pairs }, place: 'One node and two clients share the machine.' }
}

/** A process that runs sender.ts. */
class Sender implements AsyncDisposable {
  readonly ready: Promise<unknown>
  readonly #child
  readonly #exited: Promise<unknown>
  readonly #turns: number[] = []

  constructor(root: string, servers: readonly string[]) {
    this.#child = fork(new URL('./sender.ts', import.meta.url), [root, servers.join(), topicName])
    this.#exited = once(this.#child, 'exit')
    this.ready = this.#answer()
  }

  /** The mean CPU time per send after the warm-up. A median would leave out the turns with a full garbage collection. */
  get microseconds(): number {
    return this.#turns.slice(warmUpTurns).reduce((sum, each) => sum + each) / measuredTurns
  }

  async takeTurn(): Promise<void> {
    this.#child.send('turn')
    this.#turns.push(await this.#answer())
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill()
    await this.#exited
  }

  async #answer(): Promise<number> {
    const answer = await Promise.race([once(this.#child, 'message'), this.#exited.then(() => {})])
    if (answer === undefined) throw new Error('A sender has exited, so there is no result.')
    return answer[0]
  }
}
