// Sends one record or tombstone to a topic, or sets a timer or a schedule.
import { pausedDueMs } from '@quorate/protocol/browser'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { call } from '../../api/client.ts'
import { command, visibleShellWord } from '../../text/shell.ts'
import { isJson } from '../../text/user-text.ts'
import { ActionDialog } from '../../ui/action.tsx'
import { Segments, TextField } from '../../ui/fields.tsx'
import { Time } from '../../ui/figures.tsx'
import { RecordLink } from '../../ui/links.tsx'
import {
  isComplete,
  type Kind,
  kinds,
  nothingTyped,
  TermFields,
  type Terms,
  termsOf,
} from './terms.tsx'

const wording = {
  record: {
    title: 'Send a record to',
    confirm: 'Send',
    done: 'The record is stored, and is due',
  },
  tombstone: {
    title: 'Send a tombstone to',
    confirm: 'Send',
    done: 'The tombstone is stored, and is due',
  },
  timer: { title: 'Set a timer in', confirm: 'Set', done: 'The timer is set, and is due' },
  schedule: {
    title: 'Set a schedule in',
    confirm: 'Set',
    done: 'The schedule is set, and its next tick is',
  },
}

export function SendRecord({ topic, first = 'record' }: { topic: string; first?: Kind }): VNode {
  const [kind, setKind] = useState(first)
  const [typed, setTyped] = useState(nothingTyped)
  const [value, setValue] = useState('{"hello":"world"}')
  const [headerText, setHeaderText] = useState('')
  const { lines, headers, headerProblem } = parseHeaders(headerText)
  const terms = termsOf(kind, typed)
  const isTombstone = kind === 'tombstone'
  const run = async (): Promise<VNode> => {
    const content = isTombstone ? { tombstone: true } : { value }
    const sent = await call('sendRecord', { topic, headers, ...content, ...terms })
    if (sent.deliverAtMs === pausedDueMs) return <>The schedule is set, and stays paused.</>
    if (sent.offset === undefined)
      return (
        <>
          {wording[kind].done} <Time ms={sent.deliverAtMs} isRelative />.
        </>
      )
    return (
      <>
        Stored as <RecordLink id={sent.id} />.
      </>
    )
  }
  return (
    <ActionDialog
      title={`${wording[kind].title} ${topic}`}
      confirm={wording[kind].confirm}
      command={produceCommand(topic, isTombstone ? null : value, lines, terms)}
      isReady={!headerProblem && isComplete(kind, terms)}
      run={run}
    >
      {isTombstone ? (
        <p>
          A tombstone has a key and no value. If the topic is compacted, it deletes the earlier
          records with that key.
        </p>
      ) : (
        <TextField
          label="Value"
          type="multiline"
          value={value}
          onInput={setValue}
          hint={
            isJson(value)
              ? 'Every group of the topic will receive this record.'
              : 'This is not JSON, so a consumer that expects JSON will fail on it.'
          }
        />
      )}
      <div>
        <Segments label="Send as" value={kind} choices={kinds} onInput={setKind} />
      </div>
      <TermFields kind={kind} typed={typed} onInput={setTyped} />
      <details>
        <summary>Headers</summary>
        <TextField
          label="Headers"
          type="multiline"
          hint="Write one name=value on each line."
          value={headerText}
          onInput={setHeaderText}
          problem={headerProblem}
        />
      </details>
    </ActionDialog>
  )
}

function produceCommand(
  topic: string,
  value: string | null,
  lines: readonly string[],
  terms: Terms,
): string {
  const { key } = terms
  // `produce` takes one record per line, so a value with line breaks must be wrapped in JSON.
  const isWrapped = value?.includes('\n')
  const input = isWrapped ? JSON.stringify({ key, value }) : (value ?? key ?? 'KEY')
  const keyFlags = value === null ? { '--tombstone': true } : { '--key': key }
  const options = isWrapped ? { '--input': 'jsonl' } : keyFlags
  const produce = command('produce', [topic], {
    ...options,
    '--header': lines,
    '--timer': terms.timer,
    '--delay': terms.delay,
    '--cron': terms.cron,
    '--time-zone': terms.timeZone,
    '--every': terms.every,
    '--ttl': terms.ttl,
  })
  return `printf '%s\\n' ${visibleShellWord(input)} | ${produce}`
}

interface TypedHeaders {
  readonly lines: readonly string[]
  readonly headers: Readonly<Record<string, string>>
  readonly headerProblem: string | undefined
}

function parseHeaders(headerText: string): TypedHeaders {
  const lines = headerText.split('\n').filter((line) => line.trim() !== '')
  const headerProblem = lines.every((line) => line.indexOf('=') > 0)
    ? undefined
    : 'Write each header as name=value.'
  const headers = Object.fromEntries(
    lines.map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]),
  )
  return { lines, headers, headerProblem }
}
