// The half messages of one simulated process, by the core of the real library, and its answers when the cluster
// asks. The work is a row in a database that all processes share and that has the fence: whoever writes the row
// first, sender or checker, has decided. Tells the judge of held records how each call ends.
import type { Decision } from '@quorate/protocol'
import type { Call } from '../checkers/held-account.ts'
import type { SenderLife } from './sender-life.ts'

type Member = ReturnType<SenderLife['core']['halfMember']>
type Half = ReturnType<Member['begin']>

const toldOf = {
  committed: 'decided',
  'rolled-back': 'rolled-back',
  pending: 'unknown',
  failed: 'unknown',
} as const
const answerMsMax = 200

export class HalfSender {
  readonly #life: SenderLife
  /** By the key of their half message. */
  readonly #database: Map<string, Call>
  readonly #member: Member

  constructor(life: SenderLife, database: Map<string, Call>) {
    const { core, host, producerGroup } = life
    this.#life = life
    this.#database = database
    this.#member = core.halfMember({ producerGroup }, ({ key }, answer) => {
      host.setTimer(() => answer(this.#check(key)), life.below('answer', answerMsMax))
    })
  }

  send(): void {
    const life = this.#life
    const { host, ledger, plan } = life
    const [call, half] = [life.begin({ kind: 'half' }), this.#member.begin()]
    const workMs = life.below('work', plan.workMs + 1)
    this.#database.set(half.key, call)
    half.hold(life.recordsOf(call), { timeoutMs: plan.timeoutMs, ordered: true }, (error) => {
      if (error !== undefined) {
        call.row ??= 'rollback'
        life.end(call, error.code)
        ledger.told(call, 'refused')
        return
      }
      ledger.told(call, 'held')
      host.setTimer(() => this.#worked(call, half), workMs)
      if (life.below('overruled', 1000) >= plan.overrulePerMille) return
      host.setTimer(() => this.#overrule(call), life.below('overruled-after', 2 * workMs + 1))
    })
    life.mayDie(workMs)
  }

  #worked(call: Call, half: Half): void {
    const life = this.#life
    call.row ??= life.below('fails', 4) === 0 ? 'rollback' : 'commit'
    if (life.below('unsure', 6) === 0) {
      // The answer of the database is lost.
      half.leave()
      life.end(call, 'left')
    } else if (call.row === 'rollback') half.rollback(() => life.end(call, 'rollback'))
    else {
      half.commit((outcome) => {
        life.end(call, outcome)
        life.ledger.told(call, toldOf[outcome])
      })
    }
  }

  #check(key: string): Decision {
    if (!this.#life.isCalm && this.#life.below('unknown', 3) === 0) return 'unknown'
    const call = this.#database.get(key)!
    call.row ??= 'rollback'
    return call.row
  }

  #overrule(call: Call): void {
    const { cluster, core, host, plan, isCalm } = this.#life
    const { topic, partition, share } = call.records[0]!
    if (isCalm || share === undefined) return
    const target = { topic, partition, topicId: cluster.held.toClient(share.log.topicId) }
    const kind = this.#life.below('overruled-as', 2) === 0 ? 'release' : 'drop'
    call.isOverruled = true
    core.line.submit(target, { kind, id: share.id }, host.monotonicMs() + plan.timeoutMs, () => {})
  }
}
