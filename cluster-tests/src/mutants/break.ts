// Puts the bug that CHAOS_MUTANT names into this process and the processes that it starts, so that you can see how any
// command behaves with that bug. Load this file before all others, with `node --import`.
import { patchSources } from './loader.ts'
import { mutantOf } from './table.ts'

patchSources(mutantOf(process.env['CHAOS_MUTANT'] ?? ''))
