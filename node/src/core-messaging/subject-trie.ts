// A trie that stores values under NATS patterns and finds those that match a subject. `*` matches
// one token, and a final `>` matches one or more. The router keeps local subscriptions in one trie
// and the interest of peers in another. Callers must validate patterns and subjects.

import { subjectMatches } from '@quorate/protocol'

/**
 * The depth at which the trie stops branching. A node takes hundreds of bytes, and a pattern may have 2,000 tokens, so
 * the tokens of a pattern from here on are one key.
 */
const depthMax = 16

interface TrieNode<Value> {
  /** The child nodes, indexed by the next token. The wildcard is stored under `*`, which no subject has as a token. */
  readonly children: Map<string, TrieNode<Value>>
  /** Values whose pattern ends at this node. Most nodes have none, so both sets are created with their first value. */
  values: Set<Value> | undefined
  /** Values whose pattern is the path to this node followed by `>`. */
  tail: Set<Value> | undefined
}

export class SubjectTrie<Value> {
  readonly #root: TrieNode<Value> = emptyNode()
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Stores a value under a pattern. Adding the same pair again has no effect. */
  add(pattern: string, value: Value): void {
    const { tokens, tail } = keysOf(pattern)
    let node = this.#root
    for (const token of tokens) {
      let child = node.children.get(token)
      if (child === undefined) {
        child = emptyNode()
        node.children.set(token, child)
      }
      node = child
    }
    const field = tail ? 'tail' : 'values'
    const values = node[field] ?? new Set()
    node[field] = values
    if (values.has(value)) return
    values.add(value)
    this.#size += 1
  }

  /** Removes a value and prunes empty nodes. Returns false if it was not stored under the pattern. */
  remove(pattern: string, value: Value): boolean {
    const { tokens, tail } = keysOf(pattern)
    const path: TrieNode<Value>[] = [this.#root]
    for (const token of tokens) {
      const child = path.at(-1)!.children.get(token)
      if (child === undefined) return false
      path.push(child)
    }
    const last = path.at(-1)!
    if (!(tail ? last.tail : last.values)?.delete(value)) return false
    this.#size -= 1
    if (last.children.size > 0 || hasValues(last) || tokens.length === 0) return true
    // Remove all nodes that lead only to this pattern, by unlinking the topmost of them.
    let depth = tokens.length - 1
    while (depth > 0 && path[depth]!.children.size === 1 && !hasValues(path[depth]!)) depth -= 1
    path[depth]!.children.delete(tokens[depth]!)
    return true
  }

  /**
   * Calls `visit` for each value, once for each of its patterns that matches. `visit` must not
   * change the trie. The work is bounded by the number of nodes in the trie.
   */
  match(subject: string, visit: (value: Value) => void): void {
    matchFrom(this.#root, subject, 0, 0, visit)
  }
}

/** Returns the keys of the nodes that lead to a pattern, and whether it belongs in the `tail` of the last of them. */
function keysOf(pattern: string): { readonly tokens: string[]; readonly tail: boolean } {
  const tokens = pattern.split('.', depthMax)
  const rest = pattern.slice(tokens.reduce((length, token) => length + token.length + 1, 0))
  if (rest !== '') tokens.push(rest)
  const tail = tokens.at(-1) === '>'
  if (tail) tokens.pop()
  return { tokens, tail }
}

function matchFrom<Value>(
  node: TrieNode<Value>,
  subject: string,
  start: number,
  depth: number,
  visit: (value: Value) => void,
): void {
  visitAll(node.tail, visit)
  if (depth === depthMax) {
    const rest = subject.slice(start)
    for (const [pattern, { values }] of node.children)
      if (subjectMatches(pattern, rest)) visitAll(values, visit)
    return
  }
  const dot = subject.indexOf('.', start)
  const end = dot === -1 ? subject.length : dot
  const token = subject.slice(start, end)
  const literal = node.children.get(token)
  const wildcard = token === '*' ? undefined : node.children.get('*')
  if (dot === -1) {
    visitAll(literal?.values, visit)
    visitAll(wildcard?.values, visit)
    return
  }
  if (literal !== undefined) matchFrom(literal, subject, dot + 1, depth + 1, visit)
  if (wildcard !== undefined) matchFrom(wildcard, subject, dot + 1, depth + 1, visit)
}

function visitAll<Value>(values: Set<Value> | undefined, visit: (value: Value) => void): void {
  if (values !== undefined) for (const value of values) visit(value)
}

function emptyNode<Value>(): TrieNode<Value> {
  return { children: new Map(), values: undefined, tail: undefined }
}

function hasValues({ values, tail }: TrieNode<unknown>): boolean {
  return (values?.size ?? 0) + (tail?.size ?? 0) > 0
}
