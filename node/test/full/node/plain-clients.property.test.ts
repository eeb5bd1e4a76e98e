// Runs clients without the library against a simulated cluster while nodes are killed, lose power and are cut off from
// each other. Every reply that a client gets is a promise, and the test compares each one with the final log.
import { chunksOf, type DecodedRecord, decodeBatch, splitBatches } from '@quorate/protocol'
import type { SendRecord } from '@quorate/protocol/private'
import fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { handlers } from '../../../src/handlers/modules.ts'
import { limits } from '../../../src/limits/limits.ts'
import type { Answer, TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

// biome-ignore lint/suspicious/noExplicitAny: replies are looked at field by field
type Json = any
/** A simulated program. It yields to let time pass. */
type Program<Result = void> = Generator<void, Result>

const runs = Number(process.env['FUZZ_RUNS'] ?? 8)
const partitions = 3
const faultsMs = 12_000
const stepMs = 2
/** This delay exceeds ten years, so the leader refuses the record. */
const refusedDelay = '4000d'

/** A record, and what its sender was told. */
interface Job {
  /** The record's value. The numbers of one key increase in the order of sending. */
  readonly number: number
  readonly key: string
  readonly delay: number | string | undefined
  readonly idempotencyKey: string | undefined
  readonly sentMs: number
  outcome: 'not-applied' | 'unknown' | 'stored' | 'cancelled'
  /** The id in the reply that confirmed the record. */
  id?: string
  /** True if any request with the record had an unknown outcome, and so may still be on its way. */
  wasUnknown?: true
}

interface Delivery {
  readonly number: number
  /** When the `receive` request was sent. */
  readonly askedMs: number
  readonly receivedMs: number
}

/** The cases that the runs must reach together, so that no check passes only because nothing happened. */
const cases = [
  'unknown and stored',
  'unknown and not stored',
  'duplicate',
  'left out of a batch',
  'cancelled',
  'cancelled too late',
  'delivered again',
] as const

class Run {
  readonly reached = new Set<(typeof cases)[number]>()
  /** The results of each batch, by the payload of its request. */
  readonly batchResults = new Map<string, Json[]>()
  readonly #cluster: TestCluster
  readonly #jobs: Job[] = []
  readonly #deliveries: Delivery[] = []
  /** When a worker first sent `+ACK` for a job, and when one was first confirmed. */
  readonly #handledMs = new Map<number, number>()
  readonly #confirmedMs = new Map<number, number>()
  #isCalm = false
  #requests = 0
  #faultCount = 0

  constructor(seed: number) {
    this.#cluster = TestCluster.ready(`plain-clients-${seed}`, 3)
  }

  get #nowMs(): number {
    return this.#cluster.simulation.nowMs
  }

  run(): void {
    const cluster = this.#cluster
    const first = cluster.client('n1')
    first.create('jobs', { partitions })
    const settings = { topic: 'jobs', retry: { attempts: 'unlimited', backoffMs: [50] } }
    expect(first.wait(first.ask('$Q.1.join.mail', json(settings))).error).toBeUndefined()
    const workers = [0, 1, 2].map(() => this.#worker())
    this.#until([this.#faults(), ...[0, 1, 2, 3].map((at) => this.#sender(at))], workers)
    this.#until([this.#drained()], workers)
    this.#check(this.#log())
    expect(cluster.defects).toEqual([])
  }

  /** Runs all programs until the first ones have ended. */
  #until(ending: Program[], others: readonly Program[]): void {
    const untilMs = this.#nowMs + 120_000
    for (let left = ending; left.length > 0; left = left.filter((each) => !each.next().done)) {
      if (this.#nowMs > untilMs) throw new Error('the cluster has stopped making progress')
      for (const each of others) each.next()
      this.#cluster.pass(stepMs)
    }
  }

  #draw(bound: number): number {
    return this.#cluster.simulation.random.integer('plain-clients', bound)
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#draw(items.length)]!
  }

  *#sleep(forMs: number): Program {
    for (const untilMs = this.#nowMs + forMs; this.#nowMs < untilMs;) yield
  }

  *#faults(): Program {
    const cluster = this.#cluster
    const { names, network } = cluster
    for (const untilMs = this.#nowMs + faultsMs; this.#nowMs < untilMs;) {
      yield* this.#sleep(500 + this.#draw(1000))
      // A write takes only a few milliseconds, so the idle senders are woken just before the fault.
      this.#faultCount += 1
      yield
      cluster.pass(this.#draw(5))
      const node = this.#pick(names)
      const others = names.filter((name) => name !== node)
      const other = this.#pick(others)
      this.#pick([
        () => cluster.crash(node, 'kill'),
        () => cluster.crash(node, 'kill'),
        () => cluster.crash(node, 'power'),
        () => names.map((name) => cluster.crash(name, 'power')),
        () => others.map((name) => network.cut(node, name)),
        () => others.map((name) => network.cut(node, name, 'forward')),
        () => others.map((name) => network.cut(name, node, 'forward')),
        () => network.cut(node, other, 'forward'),
        () => network.reset(node, other),
      ])()
      yield* this.#sleep(this.#pick([50, 300, 2000]))
      network.healAll()
      for (const name of names) if (!cluster.node(name).running) cluster.start(name)
    }
    this.#isCalm = true
  }

  /** Sends one request. Returns undefined, and drops the connection, if no answer arrives in time. */
  *#ask(
    link: Link,
    timeoutMs: number,
    ...request: Parameters<TestClient['ask']>
  ): Program<Answer | undefined> {
    const cluster = this.#cluster
    while (link.client?.closed !== false) {
      const node = this.#pick(cluster.names)
      if (cluster.node(node).broker === undefined) yield
      else link.client = cluster.client(node)
    }
    const { client } = link
    const pending = client.ask(...request)
    const untilMs = this.#nowMs + timeoutMs
    while (pending.answer === undefined && !client.closed && this.#nowMs < untilMs) yield
    if (pending.answer === undefined) hangUp(link)
    return pending.answer
  }

  /** Sends jobs with its own keys, one request at a time. Only senders with an even number use idempotency keys. */
  *#sender(sender: number): Program {
    const link: Link = {}
    while (!this.#isCalm) {
      const jobs = Array.from({ length: this.#pick([1, 1, 3, 6]) }, () => this.#newJob(sender))
      for (let open = jobs; open.length > 0;) {
        yield* this.#send(link, open)
        // A sender may give up on a job that is known not to be stored, and must not repeat an unknown one without a key.
        open = open.filter(({ outcome, idempotencyKey, delay }) => {
          if (outcome === 'stored' || delay === refusedDelay) return false
          return outcome === 'unknown' ? idempotencyKey !== undefined : this.#draw(3) > 0
        })
        if (open.length > 0) hangUp(link)
      }
      for (const job of jobs) {
        if (job.id !== undefined && job.delay !== undefined && this.#draw(2) === 0)
          yield* this.#cancel(link, job)
      }
      const [untilMs, faultCount] = [this.#nowMs + this.#draw(1500), this.#faultCount]
      while (this.#nowMs < untilMs && this.#faultCount === faultCount) yield
    }
  }

  #newJob(sender: number): Job {
    const number = this.#jobs.length
    const delays = [this.#draw(30), this.#draw(1500), refusedDelay]
    const job: Job = {
      number,
      key: `key-${sender}-${this.#draw(4)}`,
      delay: this.#draw(4) === 0 ? this.#pick(delays) : undefined,
      idempotencyKey: sender % 2 === 0 ? `job-${number}` : undefined,
      sentMs: this.#nowMs,
      outcome: 'not-applied',
    }
    this.#jobs.push(job)
    return job
  }

  *#send(link: Link, jobs: readonly Job[]): Program {
    this.#requests += 1
    const batch = JSON.stringify({ request: this.#requests, jobs })
    const [payload, headers] = jobs.length === 1 ? singleRequest(jobs[0]!) : [batch, undefined]
    const timeoutMs = this.#pick([700, 6000])
    const answer = yield* this.#ask(link, timeoutMs, '$Q.1.send.jobs', bytes(payload), headers)
    const reply = answer === undefined ? { error: { outcome: 'unknown' } } : JSON.parse(answer.text)
    const results = answer && this.batchResults.get(batch)
    const failedKeys = new Set<string>()
    for (const [at, job] of jobs.entries()) {
      const { error, id, duplicate } = results?.[at] ?? reply
      if (error !== undefined) failedKeys.add(job.key)
      else if (failedKeys.has(job.key)) throw new Error(`${id} overtook a failed job of its batch`)
      if (duplicate) this.reached.add('duplicate')
      if (error?.code === 'QUORATE_OUT_OF_ORDER_SEQUENCE') this.reached.add('left out of a batch')
      if (error === undefined) Object.assign(job, { outcome: 'stored', id })
      else if (error.outcome !== 'not-applied')
        Object.assign(job, { outcome: 'unknown', wasUnknown: true })
    }
  }

  *#cancel(link: Link, job: Job): Program {
    for (;;) {
      const answer = yield* this.#ask(link, 2000, '$Q.1.cancel.jobs', json({ id: job.id }))
      if (answer !== undefined && answer.error === undefined) {
        const { cancelled } = JSON.parse(answer.text)
        // Cancelling frees the idempotency key, so a request that is still on its way may store the record again.
        if (cancelled) job.outcome = job.wasUnknown ? 'unknown' : 'cancelled'
        this.reached.add(cancelled ? 'cancelled' : 'cancelled too late')
        return
      }
      hangUp(link)
    }
  }

  *#worker(): Program {
    const link: Link = {}
    for (;;) {
      const body = { max: 1 + this.#draw(8), waitMs: this.#pick([0, 400, 3000]) }
      const isImpatient = !this.#isCalm && this.#draw(20) === 0
      const timeoutMs = isImpatient ? this.#draw(20) : body.waitMs + 1000
      const askedMs = this.#nowMs
      const answer = yield* this.#ask(link, timeoutMs, '$Q.1.receive.mail.jobs', json(body))
      const messages: Json[] = (answer && JSON.parse(answer.text).messages) ?? []
      for (const { value } of messages)
        this.#deliveries.push({ number: Number(value), askedMs, receivedMs: this.#nowMs })
      for (const message of messages) yield* this.#settle(link, message)
      if (messages.length === 0) yield* this.#sleep(100)
    }
  }

  *#settle(link: Link, { ack, value }: Json): Program {
    const number = Number(value)
    const failures = ['-NAK', '-NAK {"reason":"busy"}', '-NAK {"delay":200000000}']
    if (this.#draw(8) === 0) {
      yield* this.#ask(link, 1000, ack, bytes(this.#pick(failures)))
      return
    }
    if (!this.#handledMs.has(number)) this.#handledMs.set(number, this.#nowMs)
    const answer = yield* this.#ask(link, 1000, ack, bytes('+ACK'))
    if (answer !== undefined && answer.error === undefined && !this.#confirmedMs.has(number))
      this.#confirmedMs.set(number, this.#nowMs)
  }

  /** Waits until no record is delayed, and the group has settled all of them. */
  *#drained(): Program {
    const link: Link = {}
    for (;;) {
      yield* this.#sleep(1000)
      const delayed = yield* this.#ask(link, 2000, '$Q.1.delayed.jobs', json({}))
      const groups = yield* this.#ask(link, 2000, '$Q.1.group-list', json({}))
      if (delayed === undefined || groups === undefined) continue
      const isDue = JSON.parse(delayed.text).records?.length === 0
      if (isDue && JSON.parse(groups.text).groups?.[0].lag === 0) return
    }
  }

  /** Returns the stored records, with those of each partition in their order. */
  #log(): { id: string; job: Job }[] {
    const { topicId, partitions: led } = this.#cluster.client('n1').call('route', 'jobs')
    return led.flatMap(({ leader }: Json, partition: number) => {
      const client = this.#cluster.client(leader)
      const { offset: end } = client.call('offsets', 'jobs', { partition, at: 'latest' })
      const records: DecodedRecord[] = []
      while (records.length < end) {
        const { batches } = client.fetch(topicId, partition, records.length)
        expect(batches.byteLength).toBeGreaterThan(0)
        records.push(...splitBatches(batches).flatMap((batch) => decodeBatch(batch.bytes)))
      }
      return records.map(({ offset, value }) => ({
        id: `jobs/${partition}/${offset}`,
        job: this.#jobs[Number(Buffer.from(value!).toString())]!,
      }))
    })
  }

  #check(log: readonly { id: string; job: Job }[]): void {
    const problems: string[] = []
    const check = (holds: boolean, job: Job, problem: string): void => {
      if (!holds) problems.push(`${problem}: ${JSON.stringify(job)}`)
    }
    for (const job of this.#jobs) {
      const copies = log.filter((each) => each.job === job)
      const allowed = { stored: [1], unknown: [0, 1], cancelled: [0], 'not-applied': [0] }
      check(allowed[job.outcome].includes(copies.length), job, `stored ${copies.length} times`)
      const isDelivered = this.#deliveries.some(({ number }) => number === job.number)
      check(isDelivered === copies.length > 0, job, 'delivered or stored, but not both')
      if (job.outcome === 'unknown')
        this.reached.add(copies.length > 0 ? 'unknown and stored' : 'unknown and not stored')
    }
    const [lastStored, lastConfirmed] = [new Map<string, Job>(), new Map<string, Job>()]
    for (const { id, job } of log) {
      const { number, key, delay, outcome } = job
      if (outcome === 'stored' && delay === undefined) {
        check(id === job.id, job, `stored as ${id}`)
        check(number > (lastConfirmed.get(key)?.number ?? -1), job, 'stored out of order')
        lastConfirmed.set(key, job)
      }
      check(this.#handledMs.has(number), job, 'settled without +ACK')
      const before = lastStored.get(key)
      const freeMs = before === undefined ? 0 : this.#handledMs.get(before.number)!
      const deliveries = this.#deliveries.filter((each) => each.number === number)
      for (const { askedMs, receivedMs } of deliveries) {
        check(receivedMs > freeMs, job, 'delivered before the previous job of its key was handled')
        check(receivedMs >= job.sentMs + Number(delay ?? 0) - 5, job, 'delivered too early')
        check(askedMs < (this.#confirmedMs.get(number) ?? Infinity), job, 'delivered after its ack')
      }
      if (deliveries.length > 1) this.reached.add('delivered again')
      lastStored.set(key, job)
    }
    expect(problems.slice(0, 10)).toEqual([])
  }
}

/** The connection of one program. The next request opens a new one, to any node, if there is none. */
interface Link {
  client?: TestClient | undefined
}

function hangUp(link: Link): void {
  if (link.client?.closed === false) link.client.hangUp()
  link.client = undefined
}

const bytes = (text: string) => chunksOf(Buffer.from(text))
const json = (body: object) => bytes(JSON.stringify(body))

function singleRequest(job: Job): [payload: string, headers: Record<string, string>] {
  const { number, key, delay, idempotencyKey } = job
  const headers = {
    'q-key': key,
    ...(delay !== undefined && { 'q-delay': `${delay}` }),
    ...(idempotencyKey !== undefined && { 'q-idempotency-key': idempotencyKey }),
  }
  return [`${number}`, headers]
}

/**
 * Lets a NATS request carry a batch as JSON. Only HTTP can send several records at once, and the simulation has no HTTP
 * door.
 */
function serveBatches(resultsOf: () => Map<string, Json[]>): void {
  const handle = handlers.send
  const spy = vi.spyOn(handlers, 'send').mockImplementation(function* (context, request) {
    const [only] = request.body.records
    if (only!.key !== undefined) return yield* handle(context, request)!
    const batch = Buffer.concat(only!.value!.pieces).toString()
    const records = JSON.parse(batch).jobs.map(
      ({ number, key, delay, idempotencyKey }: Job): SendRecord => ({
        ...only!,
        key: Buffer.from(key),
        value: bytes(`${number}`),
        delay,
        idempotencyKey,
      }),
    )
    const reply = yield* handle(context, { ...request, body: { records } })!
    resultsOf().set(batch, [...reply.results])
    return reply
  })
  onTestFinished(() => spy.mockRestore())
}

test('under random faults, send, cancel and receive keep every promise of their replies', {
  timeout: runs * 30_000,
}, () => {
  const reached = new Set<string>()
  let run: Run
  // A short lease saves simulated time, and lets some leases expire while their worker is still busy.
  const { plainLeaseMs } = limits
  Object.assign(limits, { plainLeaseMs: 3000 })
  onTestFinished(() => {
    Object.assign(limits, { plainLeaseMs })
  })
  serveBatches(() => run.batchResults)
  fc.assert(
    fc.property(fc.noBias(fc.nat()), (seed) => {
      run = new Run(seed)
      run.run()
      for (const each of run.reached) reached.add(each)
    }),
    { numRuns: runs, endOnFailure: true },
  )
  expect([...reached].sort()).toEqual([...cases].sort())
})
