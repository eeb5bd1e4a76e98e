// Words the actions that first count a group's records and then change them. Dialogs and doctor's remedies share them.
import { ApiError } from '../../api/client.ts'
import type { Counted } from '../../api/selection.ts'
import { counted } from '../../text/format.ts'

interface Wording {
  /** The verb of the action, such as `Park`, and its past tense. */
  readonly confirm: string
  readonly done: string
  readonly noun: string
}

interface CountedAction {
  preview(signal: AbortSignal): Promise<string>
  run(): Promise<string>
}

/** Makes an action that affects what its latest preview has counted. `latest` keeps that count between renderings. */
export function countedAction(
  { confirm, done, noun }: Wording,
  count: (signal: AbortSignal) => Promise<Counted>,
  latest: { current: Counted | undefined } = { current: undefined },
): CountedAction {
  return {
    preview: async (signal) => {
      const found = await count(signal)
      signal.throwIfAborted()
      if (found.count === 0)
        throw new ApiError(
          `There is no such ${noun} to ${confirm.toLowerCase()}.`,
          404,
          undefined,
          false,
        )
      latest.current = found
      return `This will ${confirm.toLowerCase()} ${counted(found.count, noun)}.`
    },
    run: async () => `${done} ${counted(await latest.current!.run(), noun)}.`,
  }
}

export const wordings = {
  parkRecords: {
    verbs: 'group park',
    confirm: 'Park',
    done: 'Parked',
    effect:
      'Parked records are set aside until you replay or drop them. Newer records with the same key are delivered meanwhile, which breaks their order. Replayed dead letters cannot be parked.',
  },
  forwardRecords: {
    verbs: 'group forward',
    confirm: 'Forward',
    done: 'Forwarded',
    effect: 'The records are copied to another topic, and this group will not receive them.',
  },
  replayParked: {
    verbs: 'park replay',
    confirm: 'Replay',
    done: 'Replayed',
    effect: 'The group receives the records again.',
  },
  dropParked: {
    verbs: 'park drop',
    confirm: 'Drop',
    done: 'Dropped',
    effect: 'The group will never receive these records.',
  },
}
