// The form that filters dead letters. The filter is kept in the view's address, so that a link to it can be shared.
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { DeadLetterSelection } from '../../api/selection.ts'
import { localTime } from '../../text/format.ts'
import { TextField } from '../../ui/fields.tsx'
import { Icon } from '../../ui/icon.tsx'
import { go, href } from '../../ui/location.ts'

export function selectionOf(group: string, query: URLSearchParams): DeadLetterSelection {
  const text = (name: string): string | undefined => query.get(name) || undefined
  const time = (name: string): number | undefined =>
    text(name) === undefined ? undefined : Number(text(name))
  return {
    group,
    key: text('key'),
    error: text('error'),
    errorLine: text('errorLine'),
    sinceMs: time('sinceMs'),
    untilMs: time('untilMs'),
  }
}

export function linkTo({ group, ids: _, ...filter }: DeadLetterSelection): string {
  return href(['groups', group, 'dead-letters'], filter)
}

export function hasFilter(selection: DeadLetterSelection): boolean {
  return linkTo(selection) !== linkTo({ group: selection.group })
}

export function FilterForm({
  selection,
  onRepeat,
}: {
  selection: DeadLetterSelection
  onRepeat: () => void
}): VNode {
  const shown = (ms: number | undefined): string => (ms === undefined ? '' : localTime(ms))
  const parsed = (time: string): number | undefined =>
    time === '' ? undefined : Math.max(0, new Date(time).getTime())
  const [key, setKey] = useState(selection.key ?? '')
  const [error, setError] = useState(selection.error ?? '')
  const [since, setSince] = useState(shown(selection.sinceMs))
  const [until, setUntil] = useState(shown(selection.untilMs))
  const submit = (event: Event): void => {
    event.preventDefault()
    const link = linkTo({
      ...selection,
      key,
      error,
      sinceMs: parsed(since),
      untilMs: parsed(until),
    })
    if (link === linkTo(selection)) onRepeat()
    else go(link)
  }
  return (
    <form class="search" aria-label="Find dead letters" onSubmit={submit}>
      <TextField label="Key" placeholder="Any key" value={key} onInput={setKey} />
      <TextField label="Error contains" placeholder="Any error" value={error} onInput={setError} />
      <TextField label="Failed since" type="datetime-local" value={since} onInput={setSince} />
      <TextField label="Failed before" type="datetime-local" value={until} onInput={setUntil} />
      <button type="submit" class="button">
        <Icon name="search" />
        Search
      </button>
      {hasFilter(selection) && (
        <a class="button" href={linkTo({ group: selection.group })}>
          Clear
        </a>
      )}
    </form>
  )
}
