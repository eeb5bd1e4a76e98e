// Shows rows in a table that can be sorted. A long list is shown in parts.
import type { RecordContent } from '@quorate/protocol/private'
import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import { compareNames, formatCount } from '../text/format.ts'
import { Figure, ValueStart } from './figures.tsx'

export interface Column<Row> {
  readonly title: string
  readonly cell: (row: Row) => ComponentChildren
  /** `number` aligns the cells right, `wide` takes the remaining width, and `controls` hides the title. */
  readonly kind?: 'number' | 'wide' | 'controls'
  /** Makes the column sortable. Numbers are sorted from the largest down, and unknown ones come first. */
  readonly sortBy?: (row: Row) => string | number | undefined
}

/** Makes a sortable column of figures, which may be unknown. */
export function figureColumn<Row>(
  title: string,
  figureOf: (row: Row) => number | undefined,
  format = formatCount,
): Column<Row> {
  const cell = (row: Row): VNode => <Figure value={figureOf(row)} format={format} />
  return { title, kind: 'number', sortBy: figureOf, cell }
}

export const valueColumn: Column<RecordContent & { readonly large?: true }> = {
  title: 'Value',
  kind: 'wide',
  cell: (record) =>
    record.large ? <span class="muted">Too large to list</span> : <ValueStart record={record} />,
}

interface TableProps<Row> {
  /** Names the table for screen readers. */
  readonly label: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string | number
  readonly rowsAtOnce?: number
  /** If true, a click anywhere in a row follows its first link. */
  readonly opensRows?: boolean
}

export function Table<Row>({
  label,
  columns,
  rows,
  keyOf,
  rowsAtOnce = 100,
  opensRows,
}: TableProps<Row>): VNode {
  const [shown, setShown] = useState(rowsAtOnce)
  const [sortTitle, setSortTitle] = useState<string>()
  const sortBy = columns.find(({ title }) => title === sortTitle)?.sortBy
  const sorted = sortBy ? rows.toSorted((a, b) => compare(sortBy(a), sortBy(b))) : rows
  const order =
    rows[0] !== undefined && typeof sortBy?.(rows[0]) === 'string' ? 'ascending' : 'descending'
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll a wide table. */}
      <section class="scroll" aria-label={label} tabIndex={0}>
        <table aria-label={label}>
          <thead>
            <tr>
              {columns.map(({ title, kind, sortBy: isSortable }) => (
                <th
                  key={title}
                  scope="col"
                  class={kind}
                  aria-sort={title === sortTitle ? order : undefined}
                >
                  {isSortable ? (
                    <button
                      type="button"
                      onClick={() => setSortTitle(title === sortTitle ? undefined : title)}
                    >
                      {title}
                    </button>
                  ) : (
                    <span class={kind === 'controls' ? 'unseen' : undefined}>{title}</span>
                  )}
                </th>
              ))}
            </tr>
          </thead>
          <tbody class={opensRows ? 'opens' : undefined}>
            {sorted.slice(0, shown).map((row) => (
              <tr key={keyOf(row)} onClick={opensRows ? followLink : undefined}>
                {columns.map(({ title, kind, cell }) => (
                  <td key={title} class={kind}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </section>
      {rows.length > shown && (
        <More
          note={`Showing ${formatCount(shown)} of ${formatCount(rows.length)}`}
          onClick={() => setShown(shown + Math.max(100, rowsAtOnce))}
        />
      )}
    </>
  )
}

function followLink({ target, currentTarget }: MouseEvent): void {
  const isSelecting = getSelection()?.isCollapsed === false
  if (isSelecting || (target as Element).closest('a, button')) return
  const link = (currentTarget as Element).querySelector('a')
  link?.click()
}

function compare(a: string | number | undefined, b: string | number | undefined): number {
  if (typeof a === 'string' && typeof b === 'string') return compareNames(a, b)
  return Number(b ?? Number.MAX_VALUE) - Number(a ?? Number.MAX_VALUE)
}

interface MoreProps {
  readonly note: string
  readonly label?: string
  readonly onClick?: (() => void) | undefined
}

/** Ends a list with a note, and with a button if there is more to show. */
export function More({ note, label = 'Show more', onClick }: MoreProps): VNode {
  return (
    <div class="card-foot">
      <span class="muted">{note}</span>
      {onClick && (
        <button type="button" class="button small" onClick={onClick}>
          {label}
        </button>
      )}
    </div>
  )
}
