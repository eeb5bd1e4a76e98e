// Shows commands, stack traces, and the values and headers of records.
import type { RecordContent } from '@quorate/protocol/private'
import type { ComponentChildren, VNode } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import { formatBytes } from '../text/format.ts'
import { beginning, bytesOf, hexDump, indentJson, isJson, visible } from '../text/user-text.ts'
import { Segments } from './fields.tsx'
import { Bytes, UserText } from './figures.tsx'
import { Icon } from './icon.tsx'
import { Notice } from './states.tsx'
import { More, Table } from './table.tsx'

/** Shows a command with a button that copies it. */
export function CommandLine({ text }: { text: string }): VNode {
  const code = useRef<HTMLElement>(null)
  const [copied, setCopied] = useState<string>()
  const shown = visible(text, true)
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(shown)
      setCopied(shown)
    } catch {
      // A page that was loaded over plain HTTP has no clipboard, so the text is selected for the user to copy.
      getSelection()?.selectAllChildren(code.current!)
    }
  }
  return (
    <div class="command">
      <code ref={code}>{shown}</code>
      <button
        type="button"
        class="button quiet small"
        aria-label={copied === shown ? 'Copied' : 'Copy the command'}
        onClick={copy}
      >
        <Icon name={copied === shown ? 'check' : 'copy'} />
      </button>
    </div>
  )
}

export function Preformatted({ text }: { text: string }): VNode {
  return <pre class="code">{visible(text, true)}</pre>
}

type View = 'json' | 'text' | 'hex'

/** The number of characters or bytes by which the shown part of a value grows. */
const partLength = { json: 16_384, text: 16_384, hex: 4096 }

/** Shows a value as JSON, text or hexadecimal bytes. A large value is shown in parts. */
export function ValueView({
  value,
  valueBase64,
}: Pick<RecordContent, 'value' | 'valueBase64'>): VNode {
  const { bytes, text, json } = useMemo(() => {
    const all = bytesOf(value, valueBase64)
    const indented = value !== undefined && isJson(value) ? indentJson(value) : undefined
    return { bytes: all, text: value ?? new TextDecoder().decode(all), json: indented }
  }, [value, valueBase64])
  const natural: View = json !== undefined ? 'json' : value !== undefined ? 'text' : 'hex'
  const [{ view, parts }, setShown] = useState({ view: natural as View, parts: 1 })
  const length = parts * partLength[view]
  const total = view === 'hex' ? bytes.length : view === 'json' ? json!.length : text.length
  const content = useMemo(() => {
    if (view === 'hex') return hexDump(bytes.subarray(0, length))
    const part = visible(beginning(view === 'json' ? json! : text, length), true)
    return view === 'json' ? highlighted(part) : part
  }, [view, length, bytes, text, json])
  const choices = [
    ['json', 'JSON'],
    ['text', 'Text'],
    ['hex', 'Hex'],
  ] as const
  if ((value ?? valueBase64) === undefined)
    return (
      <Notice tone="neutral">
        This record has no value. With a key, such a record is a tombstone, which tells compaction
        to delete the key.
      </Notice>
    )
  return (
    <div>
      <div class="toolbar">
        <Segments<View>
          label="Show the value as"
          value={view}
          choices={choices.slice(json === undefined ? 1 : 0)}
          onInput={(next) => setShown({ view: next, parts: 1 })}
        />
        <span class="muted">
          {formatBytes(bytes.length)}
          {valueBase64 !== undefined && ', not valid UTF-8'}
        </span>
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll a long value. */}
      <pre class={`code value ${view}`} tabIndex={0}>
        {content}
      </pre>
      {length < total && (
        <More
          note={`Showing ${Math.max(1, Math.floor((100 * length) / total))}% of the value`}
          onClick={() => setShown({ view, parts: 2 * parts })}
        />
      )}
    </div>
  )
}

/** Only this many characters get colours, because each colour costs an element. */
const highlightLength = 32_768

function highlighted(json: string): ComponentChildren {
  const head = beginning(json, highlightLength)
  const pieces = head.split(/("(?:[^"\\]|\\.)*(?:":?|\\?$)|[\w.+-]+)/)
  const kindOf = (token: string): string =>
    token.endsWith('":') ? 'json-name' : token.startsWith('"') ? 'json-string' : 'json-literal'
  const tokens = pieces.map((piece, at) =>
    at % 2 === 0 ? (
      piece
    ) : (
      <span key={at} class={kindOf(piece)}>
        {piece}
      </span>
    ),
  )
  return [tokens, json.slice(head.length)]
}

export function HeadersView({
  headers,
  headersBase64 = {},
}: Pick<RecordContent, 'headers' | 'headersBase64'>): VNode {
  const binary = new Map(Object.entries(headersBase64))
  const names = [...new Set([...Object.keys(headers), ...binary.keys()])]
  if (names.length === 0) return <p class="pad muted">The record has no headers.</p>
  return (
    <Table
      label="Headers"
      rows={names}
      keyOf={(name) => name}
      columns={[
        {
          title: 'Name',
          cell: (name) => (
            <span class="mono">
              <UserText text={name} length={80} />
            </span>
          ),
        },
        {
          title: 'Value',
          kind: 'wide',
          cell: (name) => (
            <span class="wrap">
              <Bytes text={headers[name]} base64={binary.get(name)} length={4096} />
            </span>
          ),
        },
      ]}
    />
  )
}
