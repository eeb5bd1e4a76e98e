// The half messages of one simulated process, by the core of the real library, and its answers when the cluster
// asks. The work is a row in a database that all processes share and that has the fence: whoever writes the row
// first, sender or checker, has decided. Tells the judge of held records how each call ends.
import type { Decision } from '@quorate/protocol'
import type { Call } from '../checkers/held-account.ts'
import type { HeldProcess } from './held-process.ts'

type Member = ReturnType<HeldProcess['core']['halfMember']>
type Half = ReturnType<Member['begin']>

const toldOf = {
  committed: 'decided',
  'rolled-back': 'rolled-back',
  pending: 'unknown',
  failed: 'unknown',
} as const
const answerMsMax = 200

export class HalfSender {
  readonly #process: HeldProcess
  /** By the key of their half message. */
  readonly #database: Map<string, Call>
  readonly #member: Member

  constructor(process: HeldProcess, database: Map<string, Call>) {
    const { core, host, producerGroup } = process
    this.#process = process
    this.#database = database
    this.#member = core.halfMember({ producerGroup }, ({ key }, answer) => {
      host.setTimer(() => answer(this.#check(key)), process.below('answer', answerMsMax))
    })
  }

  send(): void {
    const process = this.#process
    const { host, ledger, plan } = process
    const [call, half] = [process.begin({ kind: 'half' }), this.#member.begin()]
    const workMs = process.below('work', plan.workMs + 1)
    this.#database.set(half.key, call)
    half.hold(process.recordsOf(call), { timeoutMs: plan.timeoutMs, ordered: true }, (error) => {
      if (error !== undefined) {
        call.row ??= 'rollback'
        process.end(call, error.code)
        ledger.told(call, 'refused')
        return
      }
      ledger.told(call, 'held')
      host.setTimer(() => this.#worked(call, half), workMs)
      if (process.below('overruled', 1000) >= plan.overrulePerMille) return
      host.setTimer(() => this.#overrule(call), process.below('overruled-after', 2 * workMs + 1))
    })
    process.mayDie(workMs)
  }

  #worked(call: Call, half: Half): void {
    const process = this.#process
    call.row ??= process.below('fails', 4) === 0 ? 'rollback' : 'commit'
    if (process.below('unsure', 6) === 0) {
      // The answer of the database is lost.
      half.leave()
      process.end(call, 'left')
    } else if (call.row === 'rollback') half.rollback(() => process.end(call, 'rollback'))
    else {
      half.commit((outcome) => {
        process.end(call, outcome)
        process.ledger.told(call, toldOf[outcome])
      })
    }
  }

  #check(key: string): Decision {
    if (!this.#process.isCalm && this.#process.below('unknown', 3) === 0) return 'unknown'
    const call = this.#database.get(key)!
    call.row ??= 'rollback'
    return call.row
  }

  #overrule(call: Call): void {
    const { cluster, core, host, plan, isCalm } = this.#process
    const { topic, partition, share } = call.records[0]!
    if (isCalm || share === undefined) return
    const target = { topic, partition, topicId: cluster.held.toClient(share.log.topicId) }
    const kind = this.#process.below('overruled-as', 2) === 0 ? 'release' : 'drop'
    call.isOverruled = true
    core.line.submit(target, { kind, id: share.id }, host.monotonicMs() + plan.timeoutMs, () => {})
  }
}
