// Asks a running node what it knows about a node that is about to be formatted. The question is a handshake in that
// node's name, as if from an empty data directory, so it needs no quorum and no login besides the cluster secret. It
// claims the first feature level, so that an older version, which knows no questions, refuses the link as well.
import type { QuorateError } from '@quorate/protocol'
import { firstLevel } from '../limits/level.ts'
import type { ClusterPlan, PlanMember } from '../storage/folder/plan.ts'
import type { HistoryClaim } from './folder-history.ts'
import type { MeshSelf } from './handshake.ts'
import { LinkOpening } from './link-opening.ts'
import type { Network, NetworkLink } from './network.ts'

export interface FormatQuestion {
  readonly plan: Pick<ClusterPlan, 'clusterId' | 'nodes'>
  /** The cluster secret to prove. */
  readonly secret: string
  readonly formatted: PlanMember
  readonly asked: PlanMember
  /** 32 unpredictable hex digits. */
  readonly nonce: string
  readonly timeoutMs: number
}

/**
 * `has-run` means that the asked node has seen a data directory of this incarnation, and `replaced` that it knows a
 * later incarnation. `no-answer` also covers a node that does not accept the secret.
 */
export type FormatAnswer = 'has-run' | 'replaced' | 'unseen' | 'no-answer'

/**
 * Calls `done` once. `timeoutMs` bounds only the dialling, so the caller must call the returned function when it stops
 * waiting. `refusal` is the error of a handshake that something at the address has answered, but not accepted.
 */
export function askBeforeFormat(
  network: Pick<Network, 'connect'>,
  question: FormatQuestion,
  done: (answer: FormatAnswer, refusal?: QuorateError) => void,
): () => void {
  const { asked, nonce, timeoutMs } = question
  let link: NetworkLink | undefined
  let opening: LinkOpening | undefined
  let isDone = false
  const finish = (answer: FormatAnswer, refusal?: QuorateError): void => {
    if (isDone) return
    isDone = true
    link?.destroy()
    done(answer, refusal)
  }
  const self = askerOf(question, (claim) => finish(answerIn(claim, question)))
  const open = (opened: NetworkLink): void => {
    link = opened
    if (isDone) opened.destroy()
    opening = new LinkOpening(
      opened,
      {
        self,
        node: asked.nodeId,
        registeredIncarnation: asked.incarnation,
        channel: 'core',
        nonce,
      },
      {
        secured: (session) => opening?.secured(session),
        ready: () => opening?.prove(),
        proven: () => finish('no-answer'),
        failed: (error) => finish(olderAnswerIn(error), error),
      },
    )
  }
  const handlers = {
    data: (chunk: Uint8Array) => opening?.push(chunk),
    closed: () => finish('no-answer'),
  }
  network.connect(asked.address, handlers, open, { timeoutMs })
  return () => finish('no-answer')
}

function askerOf(
  { plan, secret, formatted }: FormatQuestion,
  heard: (claim: HistoryClaim) => void,
): MeshSelf {
  const { nodeId, incarnation, address } = formatted
  return {
    clusterId: plan.clusterId,
    secrets: { proven: () => secret, accepted: () => [secret] },
    nodeId,
    incarnation,
    session: 1,
    address,
    levels: () => ({ level: firstLevel, folderLevel: firstLevel }),
    version: '',
    ages: { own: () => 0, of: () => 0 },
    histories: {
      claimFor: () => ({ own: { nodeId, incarnation, age: 0 }, seen: [], isQuestion: true }),
      heard: (claim) => void heard(claim),
    },
  }
}

function answerIn(
  { seen, registered }: HistoryClaim,
  { plan, formatted: { nodeId, incarnation } }: FormatQuestion,
): FormatAnswer {
  if (seen.some((each) => each.nodeId === nodeId && each.incarnation === incarnation))
    return 'has-run'
  // Any other incarnation of a founding node is a later one. For a node that joins, the asked node may only be behind.
  const isFounder = plan.nodes.some((node) => node.incarnation === incarnation)
  return isFounder && (registered ?? incarnation) !== incarnation ? 'replaced' : 'unseen'
}

/** Interprets the error of an older node. Only its text tells whether that node has seen this one run before. */
function olderAnswerIn({ code, message }: QuorateError): FormatAnswer {
  if (code === 'QUORATE_WRONG_NODE' && message.includes('restored from an older copy'))
    return 'has-run'
  return code === 'QUORATE_UNSUPPORTED' && message.includes('knows level') ? 'unseen' : 'no-answer'
}
