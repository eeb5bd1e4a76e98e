// The columns, checkboxes and buttons that the lists of dead letters and of parked records share.
import type { ParkedRecord } from '@quorate/protocol'
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { ActionButton, completedActions } from '../../ui/action.tsx'
import { Bytes } from '../../ui/figures.tsx'
import { RecordLink } from '../../ui/links.tsx'
import { type Column, valueColumn } from '../../ui/table.tsx'

/** The API takes at most this many ids in one request. */
export const idsMax = 1000

interface Checkboxes {
  /** The ids of the checked records. They stay checked when newer records push them off the list. */
  readonly ids: readonly string[]
  readonly column: Column<ParkedRecord>
}

export function useCheckboxes(group: string): Checkboxes {
  const [ids, setChecked] = useState<readonly string[]>([])
  useEffect(() => completedActions.subscribe(() => setChecked([])), [])
  // Another group may have set the same messages aside, and they must not be selected there unseen.
  useEffect(() => setChecked([]), [group])
  const toggle = (id: string): void =>
    setChecked(ids.includes(id) ? ids.filter((each) => each !== id) : [...ids, id].slice(0, idsMax))
  const cell = ({ id }: ParkedRecord): VNode => (
    <input
      type="checkbox"
      aria-label={`Select ${id}`}
      checked={ids.includes(id)}
      onInput={() => toggle(id)}
    />
  )
  return { ids, column: { title: 'Selected', kind: 'controls', cell } }
}

export const contentColumns: readonly Column<ParkedRecord>[] = [
  {
    title: 'Key',
    cell: ({ key, keyBase64 }) => <Bytes text={key} base64={keyBase64} length={32} />,
  },
  valueColumn,
]
export const idColumn: Column<ParkedRecord> = {
  title: 'Message',
  cell: ({ id }) => <RecordLink id={id} />,
}

export function Toolbar({
  note,
  ids,
  isFiltered,
  replay,
  drop,
}: {
  note: string
  ids: readonly string[]
  isFiltered?: boolean
  replay: VNode
  drop: VNode
}): VNode {
  const what = ids.length > 0 ? `${ids.length} selected` : isFiltered ? 'all matching' : 'all'
  return (
    <div class="section-head">
      <h2>{note}</h2>
      <div class="row">
        <ActionButton class="primary" opens={replay}>
          Replay {what}
        </ActionButton>
        <ActionButton opens={drop}>Drop {what}</ActionButton>
      </div>
    </div>
  )
}
