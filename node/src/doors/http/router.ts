// Finds the handler for the method and the path of an HTTP request. A path is matched without being decoded, so an
// encoded slash stays inside its parameter. Case, trailing slashes and double slashes are significant.

import { invariant } from '../../observe/invariants.ts'

/** The values of a path's parameters, still percent-encoded. */
export type PathParameters = Readonly<Record<string, string>>

export interface RouteMatch<Handler> {
  /** It is undefined if the path does not take the method. */
  readonly handler: Handler | undefined
  readonly parameters: PathParameters
  /** The methods that the path takes, as the value of an `Allow` header. */
  readonly allow: string
}

export class Router<Handler> {
  readonly #paths = new Map<string, { pattern: RegExp; handlers: Map<string, Handler> }>()

  /**
   * Adds a route. In `path`, `{name}` matches one segment that is not empty, and a final `/*` matches any further
   * segments. A route for GET also serves HEAD.
   */
  add(method: string, path: string, handler: Handler): this {
    const route = this.#paths.get(path) ?? { pattern: patternOf(path), handlers: new Map() }
    invariant(!route.handlers.has(method), `${method} ${path} has only one route`)
    route.handlers.set(method, handler)
    if (method === 'GET') route.handlers.set('HEAD', handler)
    this.#paths.set(path, route)
    return this
  }

  /** Returns undefined if no route has the path. If several paths match, the one that was added first wins. */
  match(method: string, path: string): RouteMatch<Handler> | undefined {
    for (const { pattern, handlers } of this.#paths.values()) {
      const found = pattern.exec(path)
      if (found === null) continue
      const allow = [...handlers.keys()].join(', ')
      return { handler: handlers.get(method), parameters: found.groups ?? {}, allow }
    }
    return undefined
  }
}

function patternOf(path: string): RegExp {
  const source = path
    .replaceAll('.', '\\.')
    .replaceAll(/\{(\w+)\}/g, '(?<$1>[^/]+)')
    .replace(/\/\*$/, '(?:/.*)?')
  return new RegExp(`^${source}$`)
}
