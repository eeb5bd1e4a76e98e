// Shows single values: figures, times, states and what users have written. An unknown value is never shown as zero.
import type { RecordContent } from '@quorate/protocol/private'
import type { ComponentChildren, VNode } from 'preact'
import { formatCount, formatDuration } from '../text/format.ts'
import { beginning, bytesOf, hexOf, visibleLine } from '../text/user-text.ts'
import { Icon, type IconName } from './icon.tsx'

export type Tone = 'good' | 'warning' | 'bad' | 'neutral'

export function Unknown(): VNode {
  return <span class="muted unknown">unknown</span>
}

/** Stands for a value that does not exist, as opposed to one that is unknown. */
export function None(): VNode {
  return <span class="muted">–</span>
}

interface FigureProps {
  readonly value: number | undefined
  readonly format?: (value: number) => string
}

export function Figure({ value, format = formatCount }: FigureProps): VNode {
  return value === undefined ? <Unknown /> : <span>{format(value)}</span>
}

/** Shows a state by its icon and its words as well as by its colour. */
export function Badge(props: { tone: Tone; icon?: IconName; children: ComponentChildren }): VNode {
  return (
    <span class={`badge ${props.tone}`}>
      <Icon name={props.icon ?? props.tone} />
      {props.children}
    </span>
  )
}

const clock = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium' })
const dayAndClock = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' })

/** Shows a time in the reader's zone, without the day if it is today. The exact value appears on hover. */
export function Time({ ms, isRelative }: { ms: number | undefined; isRelative?: boolean }): VNode {
  if (ms === undefined) return <Unknown />
  const date = new Date(ms)
  // A producer may give a record any timestamp, including one that is not a date.
  if (Number.isNaN(date.getTime())) return <>{ms} ms</>
  const isToday = date.toDateString() === new Date().toDateString()
  const aheadMs = ms - Date.now()
  const distance = formatDuration(Math.max(1000, Math.round(Math.abs(aheadMs) / 1000) * 1000))
  const relative = aheadMs > 0 ? `in ${distance}` : `${distance} ago`
  return (
    <time dateTime={date.toISOString()} title={date.toISOString()}>
      {isRelative ? relative : (isToday ? clock : dayAndClock).format(date)}
    </time>
  )
}

/** Shows a user's text on one line. It cannot affect the direction of the text around it. */
export function UserText({ text, length = 300 }: { text: string; length?: number }): VNode {
  return <bdi>{visibleLine(beginning(text, length) + (text.length > length ? '…' : ''))}</bdi>
}

type Content = Pick<RecordContent, 'key' | 'keyBase64' | 'value' | 'valueBase64'>

/** Shows the beginning of a record's value, or marks the record as a tombstone. */
export function ValueStart({ record }: { record: Content }): VNode {
  const { key, keyBase64, value, valueBase64 } = record
  const isTombstone = (key ?? keyBase64) !== undefined && (value ?? valueBase64) === undefined
  return isTombstone ? (
    <span class="tag">tombstone</span>
  ) : (
    <Bytes text={value} base64={valueBase64} />
  )
}

interface BytesProps {
  readonly text: string | undefined
  readonly base64: string | undefined
  readonly length?: number
}

/** Shows a key or the beginning of a value. Bytes that are not UTF-8 appear in hexadecimal. */
export function Bytes({ text, base64, length = 300 }: BytesProps): VNode {
  if (base64 !== undefined) {
    const shown = base64.slice(0, 4 * Math.ceil(length / 9))
    return (
      <span class="mono">
        <span class="tag">binary</span> {hexOf(bytesOf(undefined, shown))}
        {shown.length < base64.length && '…'}
      </span>
    )
  }
  if (text === undefined) return <None />
  if (text === '') return <span class="muted unknown">empty</span>
  return (
    <span class="mono">
      <UserText text={text} length={length} />
    </span>
  )
}
