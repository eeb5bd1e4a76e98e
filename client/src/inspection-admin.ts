// The part of Admin that only looks: why messages pile up, what members and their handlers do, and what has
// become of one record. Next stops: admin-call.ts, and trace-search.ts for records that are to be found.
import type {
  DiagnoseReply,
  Diagnosis,
  InFlightRecord,
  InFlightReply,
  InFlightRequest,
  MemberDescription,
  MembersReply,
  RecordTrace,
} from '@quorate/protocol'
import { pause } from './abort.ts'
import { adminCall, allPages, type CallSettings, callSettings, timeLeft } from './admin-call.ts'
import { invalid, isGiven, shown, text, wholeNumber } from './arguments.ts'
import { BacklogAdmin } from './backlog-admin.ts'
import type { ClientCore } from './core/client-core.ts'
import { groupLimits } from './core/group/group-limits.ts'
import { groupName } from './group-admin-options.ts'
import { checkOptions } from './options.ts'
import { topicName } from './topic.ts'
import { findTraced, type TraceOptions } from './trace-search.ts'

/** A member that is silent for longer is not waited for. */
const reportMs = groupLimits.sessionEveryMs + groupLimits.beatMs / 2
const lookAgainMs = 250

export class InspectionAdmin extends BacklogAdmin {
  readonly #core: ClientCore

  constructor(core: ClientCore) {
    super(core)
    this.#core = core
  }

  /**
   * Why messages pile up, with evidence and the command to run: one entry for each group and topic, the
   * worst first. `name`: of a topic or a group; default all.
   */
  async diagnose(
    name?: string | { readonly name: string },
    options: CallSettings = {},
  ): Promise<readonly Diagnosis[]> {
    checkOptions('diagnose', options, callSettings)
    const body = isGiven(name)
      ? { name: text('name', typeof name === 'object' ? name.name : name) }
      : {}
    const pages = await allPages<DiagnoseReply>(this.#core, { verb: 'diagnose', body }, options)
    return pages.flatMap(({ diagnoses }) => diagnoses).sort(worstFirst)
  }

  /**
   * What each member reports: the times of its handler, its last errors, and where its running handlers
   * stand. Waits up to 3.5 s for reports that are newer than the call.
   */
  async describeMembers(
    group: string,
    options: CallSettings = {},
  ): Promise<readonly MemberDescription[]> {
    checkOptions('describeMembers', options, callSettings)
    const { host } = this.#core.environment
    const request = { verb: 'group-members', group: groupName(group) } as const
    const leftMs = timeLeft(this.#core, options)
    const sinceMs = host.monotonicMs()
    for (;;) {
      const waitedMs = host.monotonicMs() - sinceMs
      const timed = { ...options, timeout: leftMs() }
      const pages = await allPages<MembersReply>(this.#core, request, timed)
      const members = pages.flatMap((page) => page.members)
      const isDue = ({ silentMs = 0 }: MemberDescription): boolean =>
        silentMs > waitedMs && silentMs < reportMs
      if (!members.some(isDue) || leftMs() < 4 * lookAgainMs) return members
      await pause({ host, signal: options.signal ?? undefined }, lookAgainMs)
    }
  }

  /** Records that are with a member or wait for a retry. `sort`: default `'attempts'`; `limit`: 100, up to 500. */
  async listInFlight(
    group: string,
    options: InFlightRequest & CallSettings = {},
  ): Promise<readonly InFlightRecord[]> {
    checkOptions('listInFlight', options, { ...callSettings, sort: true, limit: true })
    const sort = options.sort ?? 'attempts'
    if (sort !== 'attempts' && sort !== 'age')
      throw invalid(`sort is ${shown(sort)}, neither 'attempts' nor 'age'`)
    const body = { sort, limit: wholeNumber('limit', options.limit ?? 100, 1, 500) }
    const request = {
      verb: 'group-inflight',
      group: groupName(group),
      repeat: 'gathering',
    } as const
    return (await adminCall<InFlightReply>(this.#core, { ...request, body }, options)).records
  }

  /** When and by whom a record was sent, and how each group stands with it. By key: newest first. */
  async trace(
    topic: string | { readonly name: string },
    options: TraceOptions,
  ): Promise<readonly RecordTrace[]> {
    const name = topicName(topic)
    const leftMs = timeLeft(this.#core, options ?? {})
    const traces: RecordTrace[] = []
    for (const found of await findTraced(this.#core, name, options)) {
      const request = { verb: 'trace', topic: name, body: found, repeat: 'gathering' } as const
      const timed = { ...options, timeout: leftMs() }
      traces.push('groups' in found ? found : await adminCall(this.#core, request, timed))
    }
    return traces
  }
}

function worstFirst(one: Diagnosis, other: Diagnosis): number {
  const calm = ({ verdict }: Diagnosis): number => ['scheduled-only', 'healthy'].indexOf(verdict)
  return calm(one) - calm(other) || (other.evidence.ageMs ?? 0) - (one.evidence.ageMs ?? 0)
}
