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
  /** Values whose pattern ends at this node. */
  readonly values: Set<Value>
  /** Values whose pattern is the path to this node followed by `>`. */
  readonly tail: Set<Value>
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
    const values = tail ? node.tail : node.values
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
    if (!(tail ? last.tail : last.values).delete(value)) return false
    this.#size -= 1
    for (let depth = tokens.length; depth > 0 && isEmpty(path[depth]!); depth -= 1) {
      path[depth - 1]!.children.delete(tokens[depth - 1]!)
    }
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
  for (const value of node.tail) visit(value)
  if (depth === depthMax) {
    const rest = subject.slice(start)
    for (const [pattern, { values }] of node.children)
      if (subjectMatches(pattern, rest)) for (const value of values) visit(value)
    return
  }
  const dot = subject.indexOf('.', start)
  const end = dot === -1 ? subject.length : dot
  const token = subject.slice(start, end)
  const literal = node.children.get(token)
  const wildcard = token === '*' ? undefined : node.children.get('*')
  if (dot === -1) {
    if (literal !== undefined) for (const value of literal.values) visit(value)
    if (wildcard !== undefined) for (const value of wildcard.values) visit(value)
    return
  }
  if (literal !== undefined) matchFrom(literal, subject, dot + 1, depth + 1, visit)
  if (wildcard !== undefined) matchFrom(wildcard, subject, dot + 1, depth + 1, visit)
}

function emptyNode<Value>(): TrieNode<Value> {
  return { children: new Map(), values: new Set(), tail: new Set() }
}

function isEmpty(node: TrieNode<unknown>): boolean {
  return node.children.size === 0 && node.values.size === 0 && node.tail.size === 0
}
