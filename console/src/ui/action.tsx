// Runs the actions that change something. Each opens a dialog that previews its effect and shows the command line that
// does the same. The dialog belongs to the page, so it stays open if the row that opened it goes away.
import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { ApiError } from '../api/client.ts'
import { refreshAll, useLoad } from '../api/load.ts'
import { session } from '../api/session.ts'
import { StateStore, useStore } from '../store.ts'
import { visible } from '../text/user-text.ts'
import { CommandLine } from './code.tsx'
import { Icon, type IconName } from './icon.tsx'
import { address } from './location.ts'
import { errorText, Notice } from './states.tsx'

const dialog = new StateStore<VNode | undefined>(undefined)
const outcome = new StateStore<{ readonly message: ComponentChildren } | undefined>(undefined)
const outcomeMs = 6000
/** A preview may scan a backlog, so it starts only when the user has stopped typing for this long. */
const typingMs = 200

/** Counts the actions that have succeeded. */
export const completedActions: StateStore<number> = new StateStore(0)

address.subscribe(() => dialog.set(undefined))

/** Shows the open dialog, and the outcome of the last action for a few seconds. */
export function Overlays(): VNode {
  const shown = useStore(outcome)
  useEffect(() => {
    const timer = setTimeout(() => outcome.set(undefined), outcomeMs)
    return () => clearTimeout(timer)
  }, [shown])
  // The next user who logs in must not find this one's dialog.
  useEffect(() => () => dialog.set(undefined), [])
  return (
    <>
      {useStore(dialog)}
      <div class="toast" role="status">
        {shown && <Notice tone="good">{shown.message}</Notice>}
      </div>
    </>
  )
}

interface ActionButtonProps {
  readonly opens: VNode
  readonly class?: string
  readonly icon?: IconName
  readonly disabled?: boolean
  /** Set if the dialog changes nothing, so that every user may open it. */
  readonly onlyReads?: boolean
  /** The reason why this user may not run the action. If it is set, the button is disabled. */
  readonly refusal?: string | undefined
  readonly children: ComponentChildren
}

export function ActionButton(props: ActionButtonProps): VNode {
  const isReadOnly = useStore(session)?.isReadOnly === true && !props.onlyReads
  const refusal = isReadOnly ? 'You do not have permission to change anything.' : props.refusal
  return (
    <button
      type="button"
      class={`button ${props.class ?? ''}`}
      disabled={refusal !== undefined || props.disabled}
      title={refusal}
      onClick={() => dialog.set(props.opens)}
    >
      {props.icon && <Icon name={props.icon} />}
      {props.children}
    </button>
  )
}

interface DialogProps {
  readonly title: string
  readonly command: string
  /** The button that submits the dialog's form. */
  readonly submit?: VNode
  readonly onSubmit?: () => void
  readonly children: ComponentChildren
}

export function Dialog({ title, command, submit, onSubmit, children }: DialogProps): VNode {
  const element = useRef<HTMLDialogElement>(null)
  const titleId = useId()
  useLayoutEffect(() => {
    const opened = element.current!
    opened.showModal()
    // Closing the dialog returns the focus to the button that opened it.
    return () => opened.close()
  }, [])
  return (
    <dialog
      ref={element}
      aria-labelledby={titleId} // The event of a dialog that was replaced arrives when its successor is already open.
      onClose={(event) => event.currentTarget.isConnected && dialog.set(undefined)}
    >
      <form
        onSubmit={(event) => {
          event.preventDefault()
          onSubmit?.()
        }}
      >
        <h2 id={titleId}>{visible(title)}</h2>
        <div class="dialog-body">
          {children}
          <div class="field">
            <span class="label">On the command line</span>
            <CommandLine text={command} />
          </div>
        </div>
        <div class="dialog-foot">
          <button type="button" class="button" onClick={() => element.current?.close()}>
            Close
          </button>
          {submit}
        </div>
      </form>
    </dialog>
  )
}

interface ActionProps {
  readonly title: string
  /** The label of the button that runs the action. */
  readonly confirm: string
  /** The equivalent command. The preview is computed again whenever it changes. */
  readonly command: string
  /** Set if the action cannot be undone. */
  readonly isFinal?: boolean
  /** False while the form is incomplete. */
  readonly isReady?: boolean
  /** Asks the cluster what the action would change. The action can be run only after that is shown. */
  readonly preview?: (signal: AbortSignal) => Promise<ComponentChildren>
  /** Runs the action, and returns a sentence that says what it has done. */
  readonly run: () => Promise<ComponentChildren>
  readonly children?: ComponentChildren
}

export function ActionDialog(props: ActionProps): VNode {
  const { command, isFinal, isReady = true, preview, run } = props
  const [state, setState] = useState<{ isRunning?: true; error?: Error }>({})
  const hasPreview = isReady && preview !== undefined
  const previewed = useLoad(
    `${hasPreview} ${command}`,
    async (signal) => {
      if (!hasPreview) return false
      await new Promise((resolve) => setTimeout(resolve, typingMs))
      signal.throwIfAborted()
      return preview(signal)
    },
    'once',
  )
  const mayRun = isReady && !state.isRunning && (!preview || previewed.data !== undefined)
  const submit = async (): Promise<void> => {
    if (!mayRun) return
    const own = dialog.value
    setState({ isRunning: true })
    try {
      outcome.set({ message: await run() })
      completedActions.set(completedActions.value + 1)
      if (dialog.value === own) dialog.set(undefined)
    } catch (error) {
      setState({ error: error as Error })
      // The user has closed the dialog in the meantime, and must still learn of the failure.
      if (dialog.value !== own)
        dialog.set(
          <Dialog title={props.title} command={command}>
            <ActionFailure error={error as Error} />
          </Dialog>,
        )
    }
    refreshAll()
  }
  const button = (
    <button type="submit" class={`button ${isFinal ? 'danger' : 'primary'}`} disabled={!mayRun}>
      {state.isRunning ? 'Working…' : props.confirm}
    </button>
  )
  return (
    <Dialog title={props.title} command={command} submit={button} onSubmit={submit}>
      {props.children}
      {hasPreview && (
        <div role="status">
          <Notice tone={previewed.error ? 'warning' : 'neutral'}>
            {previewed.error
              ? errorText(previewed.error)
              : (previewed.data ?? 'Working out what this will change…')}
          </Notice>
        </div>
      )}
      {isFinal && <Notice tone="warning">This cannot be undone.</Notice>}
      {state.error && <ActionFailure error={state.error} />}
    </Dialog>
  )
}

function ActionFailure({ error }: { error: Error }): VNode {
  const isUnknown = error instanceof ApiError && error.mayHaveApplied
  return (
    <Notice tone="bad">
      {errorText(error)}{' '}
      {isUnknown && 'It is unknown whether the action took effect, so check before you repeat it.'}
    </Notice>
  )
}
