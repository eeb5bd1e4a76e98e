// Previews and carries out the steps of a remedy that doctor suggests.
import type { Finding, RemedyStep } from '@quorate/protocol'
import { ApiError, call } from '../../api/client.ts'
import { countSelection } from '../../api/selection.ts'
import { countedAction, wordings } from './counted-action.ts'

export interface RemedyAction {
  readonly label: string
  readonly isFinal?: boolean
  /** Returns a sentence that says what the step would do. */
  preview(signal: AbortSignal): Promise<string>
  /** Carries the step out, and returns a sentence that says what it has done. */
  run(): Promise<string>
}

/**
 * Returns undefined if the finding has no steps, as from an older node, or if a route is unknown. Its commands are then
 * shown only as text.
 */
export function stepsOf(finding: Pick<Finding, 'steps'>): RemedyAction[] | undefined {
  const steps = finding.steps?.map(stepOf)
  return steps?.every((step) => step !== undefined) ? steps : undefined
}

function stepOf({ route, request }: RemedyStep): RemedyAction | undefined {
  const { group = '', topic = '' } = request
  if (route === 'resumeGroup')
    return {
      label: 'Resume the group',
      preview: async () => `The members of ${group} will receive messages again.`,
      run: () => call(route, { group }).then(() => `Resumed ${group}.`),
    }
  if (route === 'createTopic')
    return {
      label: 'Create the topic',
      preview: async () => `The topic ${topic} will be created, unless it exists.`,
      run: () => call(route, { ...request, topic }).then(() => `Created ${topic}.`, ignoreExisting),
    }
  if (!Object.hasOwn(wordings, route)) return undefined
  const { confirm, done } = wordings[route]
  return {
    label: `${confirm} the records`,
    isFinal: route === 'forwardRecords',
    ...countedAction({ confirm, done, noun: 'record' }, (signal) =>
      countSelection(route, { ...request, group }, signal, false),
    ),
  }
}

function ignoreExisting(error: unknown): string {
  if (error instanceof ApiError && error.code === 'QUORATE_TOPIC_EXISTS') return ''
  throw error
}
