// The fields of the send dialog that say when a record is delivered: once, as a named timer, or on a schedule.
import type { VNode } from 'preact'
import { SelectField, TextField } from '../../ui/fields.tsx'

export const kinds = [
  ['record', 'Record'],
  ['timer', 'Timer'],
  ['schedule', 'Schedule'],
  ['tombstone', 'Tombstone'],
] as const
export type Kind = (typeof kinds)[number][0]

export const nothingTyped = {
  key: '',
  delay: '',
  timer: '',
  repeat: 'cron',
  cron: '',
  timeZone: '',
  every: '',
  ttl: '',
}
/** The text of all fields, including those that the chosen kind hides. */
type Typed = Readonly<typeof nothingTyped>
type Name = Exclude<keyof Typed, 'repeat'>
/** The fields of the request. */
export type Terms = Readonly<Partial<Record<Name, string>>>

const fields: Readonly<Record<Name, { label: string; placeholder: string; hint?: string }>> = {
  key: { label: 'Key', placeholder: 'No key' },
  delay: { label: 'Delay', placeholder: 'For example 30s' },
  timer: {
    label: 'Name',
    placeholder: 'For example cart-17',
    hint: 'Replaces the timer or schedule with this name.',
  },
  cron: {
    label: 'Cron expression',
    placeholder: 'For example 30 2 * * *',
    hint: 'Minute, hour, day, month and weekday.',
  },
  timeZone: { label: 'Time zone', placeholder: 'UTC, or for example Europe/Berlin' },
  every: { label: 'Interval', placeholder: 'For example 10s' },
  ttl: {
    label: 'Time to live',
    placeholder: 'None, or for example 12h',
    hint: 'An older tick is not delivered.',
  },
}

const repeats = [
  ['cron', 'By a cron expression'],
  ['every', 'At an interval'],
] as const

function shownFields(kind: Kind, { repeat }: Typed): readonly Name[] {
  if (kind === 'record' || kind === 'tombstone') return ['key', 'delay']
  if (kind === 'timer') return ['timer', 'delay']
  return repeat === 'cron' ? ['timer', 'cron', 'timeZone', 'ttl'] : ['timer', 'every', 'ttl']
}

/** Returns the fields that are shown and filled in. Spaces are part of a key or a name, so those are not trimmed. */
export function termsOf(kind: Kind, typed: Typed): Terms {
  const pairs = shownFields(kind, typed).map((name) => [
    name,
    name === 'key' || name === 'timer' ? typed[name] : typed[name].trim(),
  ])
  return Object.fromEntries(pairs.filter(([, text]) => text !== ''))
}

export function isComplete(kind: Kind, { key, timer, delay, cron, every }: Terms): boolean {
  if (kind === 'tombstone') return key !== undefined
  return kind === 'record' || (timer !== undefined && (delay ?? cron ?? every) !== undefined)
}

interface TermProps {
  readonly kind: Kind
  readonly typed: Typed
  readonly onInput: (typed: Typed) => void
}

export function TermFields({ kind, typed, onInput }: TermProps): VNode {
  const [first, ...others] = shownFields(kind, typed).map((name) => (
    <TextField
      key={name}
      {...fields[name]}
      {...(kind === 'tombstone' && name === 'key' && { placeholder: 'The key to delete' })}
      value={typed[name]}
      onInput={(text) => onInput({ ...typed, [name]: text })}
    />
  ))
  return (
    <div class="fields">
      {first}
      {kind === 'schedule' && (
        <SelectField
          label="Repeat"
          value={typed.repeat}
          choices={repeats}
          onInput={(repeat) => onInput({ ...typed, repeat })}
        />
      )}
      {others}
    </div>
  )
}
