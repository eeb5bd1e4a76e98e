// Builds the package that an install from this repository's address gives: the folder `package`, which the root
// manifest names in its exports. pack/complete.ts makes it self-contained.
import { resolve } from 'node:path'
import { stageComplete } from './pack/complete.ts'

const root = resolve(import.meta.dirname, '..')
stageComplete(root, 'quorate', resolve(root, 'package'))
