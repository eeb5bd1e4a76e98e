// Shows how far a long search has come, with a button that stops or continues it.
import type { VNode } from 'preact'

interface ProgressProps {
  readonly note: string
  /** The part of the work that is done, from 0 to 1, if that is known. */
  readonly share: number | undefined
  readonly isRunning: boolean
  readonly onStop: () => void
  readonly onContinue: () => void
}

export function Progress({ note, share, isRunning, onStop, onContinue }: ProgressProps): VNode {
  return (
    <div class="toolbar progress">
      <span>{note}</span>
      {share !== undefined && <progress aria-label="Progress of the search" value={share} />}
      <button type="button" class="button small" onClick={isRunning ? onStop : onContinue}>
        {isRunning ? 'Stop' : 'Continue'}
      </button>
    </div>
  )
}
