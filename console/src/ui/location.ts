// Reads and writes the address of the current view. It is kept in the URL's fragment, so that the node serves a
// single page, and the console works below any path of a reverse proxy.
import { StateStore } from '../store.ts'

export interface ViewAddress {
  readonly path: readonly string[]
  readonly query: URLSearchParams
}

type Query = Readonly<Record<string, string | number | undefined>>

function current(): ViewAddress {
  const [, path = '', query] = /^#?([^?]*)\??(.*)$/s.exec(location.hash)!
  return { path: path.split('/').filter(Boolean).map(decoded), query: new URLSearchParams(query) }
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    // The segment names nothing, which the view will say.
    return segment
  }
}

export const address: StateStore<ViewAddress> = new StateStore(current())
addEventListener('hashchange', () => address.set(current()))

/** Returns the link to a view. Parameters that are undefined or empty are left out. */
export function href(path: readonly (string | number)[], query: Query = {}): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined || value === '' ? [] : [[name, String(value)]],
  )
  const search = pairs.length === 0 ? '' : `?${new URLSearchParams(pairs)}`
  return `#/${path.map(encodeURIComponent).join('/')}${search}`
}

export function go(link: string): void {
  location.hash = link
}

/** Changes parameters of the current view without adding an entry to the browser's history. */
export function setQuery(changes: Query): void {
  const { path, query } = address.value
  history.replaceState(null, '', href(path, { ...Object.fromEntries(query), ...changes }))
  address.set(current())
}
