// Lets a test use the client of a release. That client runs in a process of its own (client-process.ts),
// so that it shares no module with the code of this checkout.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { disownProcess, ownProcess } from 'quorate/laboratory'
import type { ClientOperations } from './client-operations.ts'
import type { ClientAnswer, ClientCall, WayIn } from './client-process.ts'
import { releasedProgram } from './released-program.ts'
import type { Release } from './releases.ts'

export class ReleasedClient {
  readonly #process: ChildProcess
  readonly #ended: Promise<unknown>
  /** Settles each call that has no answer yet, by the id of the call. */
  readonly #waiting = new Map<number, (answer: ClientAnswer) => void>()
  #lastId = 0

  private constructor(child: ChildProcess) {
    this.#process = child
    this.#ended = once(child, 'exit')
    ownProcess(child.pid!)
    child.on('message', (answer: ClientAnswer) => this.#waiting.get(answer.id)?.(answer))
    child.on('exit', (code, signal) => {
      disownProcess(child.pid!)
      const error = `the process of the released client ended with ${code ?? signal}`
      for (const [id, settle] of this.#waiting) settle({ id, error })
    })
  }

  static async connect(
    release: Release,
    servers: readonly string[],
    wayIn: WayIn = {},
  ): Promise<ReleasedClient> {
    const file = join(import.meta.dirname, 'client-process.ts')
    const child = fork(file, [releasedProgram(release), JSON.stringify(wayIn), ...servers], {
      serialization: 'advanced',
    })
    const client = new ReleasedClient(child)
    await client.#answer(0)
    return client
  }

  /** Calls a method in the client's process. Calls may overlap. Rejects with the text of its error. */
  call<Method extends keyof ClientOperations>(
    method: Method,
    ...args: Parameters<ClientOperations[Method]>
  ): Promise<Awaited<ReturnType<ClientOperations[Method]>>> {
    this.#lastId += 1
    const id = this.#lastId
    this.#process.send({ id, method, args } satisfies ClientCall, (error) => {
      if (error !== null) this.#waiting.get(id)?.({ id, error: error.message })
    })
    return this.#answer(id)
  }

  async stop(): Promise<void> {
    if (this.#process.connected) this.#process.disconnect()
    await this.#ended
  }

  #answer<Value>(id: number): Promise<Value> {
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, (answer) => {
        this.#waiting.delete(id)
        if ('error' in answer) reject(new Error(answer.error))
        else resolve(answer.value as Value)
      })
    })
  }
}
