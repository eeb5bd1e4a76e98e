// Finds source folders that import each other, directly or through a longer cycle. The check
// compares the subfolders of each folder, at every depth. The files that lie directly in the folder
// count as one more subfolder, so they must be either above or below each real one. Type imports count.
// In the client, the files of one folder may not form a cycle either.
import { type Finding, finding } from './finding.ts'
import { importsOf, targetOf } from './imports.ts'
import { codeFiles, type Repository } from './repository.ts'

const checked = /^(?:node|backup|laboratory|cli|client)\/src\//
const checkedByFile = /^client\/src\//

/** One import that leads from a folder or file to its sibling. */
interface Arrow {
  readonly path: string
  readonly line: number
  readonly target: string
  readonly from: string
  readonly to: string
}

/** Maps each folder or file to the siblings that it imports. */
type Graph = Map<string, Map<string, Arrow>>

export function checkCycles(repository: Repository): Finding[] {
  const graph = graphOf(repository)
  const reported = new Set<string>()
  const found: Finding[] = []
  for (const start of graph.keys()) {
    if (reported.has(start)) continue
    const cycle = shortestCycle(graph, start)
    if (cycle === undefined) continue
    for (const { from } of cycle) reported.add(from)
    const names = [...cycle.map(({ from }) => from), start].join(' -> ')
    const imports = cycle.map(({ path, line, target }) => `\n  ${path}:${line} imports ${target}`)
    const kind = cycle[0]?.path === start ? 'files' : 'folders'
    found.push(finding('cycle', start, `${kind} import each other: ${names}${imports.join('')}`))
  }
  return found
}

function graphOf(repository: Repository): Graph {
  const graph: Graph = new Map()
  for (const file of codeFiles(repository)) {
    const { path } = file
    if (!checked.test(path)) continue
    for (const { specifier, line } of importsOf(file)) {
      const target = targetOf(repository, path, specifier)
      if (target === undefined || !checked.test(target)) continue
      let [from, to] = [siblingOf(path, target), siblingOf(target, path)]
      // A cycle of files that leaves their folder is also a cycle of folders, so it needs no arrows of its own.
      if (from === to && checkedByFile.test(path)) [from, to] = [path, target]
      if (from === to) continue
      const arrows = graph.get(from) ?? new Map<string, Arrow>()
      if (!arrows.has(to)) arrows.set(to, { path, line, target, from, to })
      graph.set(from, arrows)
    }
  }
  return graph
}

/**
 * Returns the folder that holds `path` directly below the deepest folder that it shares with `other`.
 * If `path` lies in the shared folder itself, the result is `<folder>/*.ts`.
 */
function siblingOf(path: string, other: string): string {
  const folders = path.split('/').slice(0, -1)
  const others = other.split('/').slice(0, -1)
  const parting = folders.findIndex((name, depth) => name !== others[depth])
  return parting < 0 ? `${folders.join('/')}/*.ts` : `${folders.slice(0, parting + 1).join('/')}/`
}

/** Searches breadth first. A map's iterator also visits the entries that are added on the way. */
function shortestCycle(graph: Graph, start: string): Arrow[] | undefined {
  const ways = new Map<string, Arrow[]>([[start, []]])
  for (const [folder, way] of ways) {
    for (const arrow of graph.get(folder)?.values() ?? []) {
      if (arrow.to === start) return [...way, arrow]
      if (!ways.has(arrow.to)) ways.set(arrow.to, [...way, arrow])
    }
  }
  return undefined
}
