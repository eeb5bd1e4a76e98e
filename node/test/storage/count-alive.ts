// Counts the objects that survive a full garbage collection.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

export async function countAlive(references: readonly WeakRef<object>[]): Promise<number> {
  // A weak reference that was made in this turn holds on until its end.
  await new Promise((resolve) => setImmediate(resolve))
  setFlagsFromString('--expose-gc')
  setFlagsFromString('--allow-natives-syntax')
  // While V8 optimizes a closure in the background, it keeps alive everything that the closure can reach.
  runInNewContext('%FinalizeOptimization(); gc()')
  setFlagsFromString('--no-allow-natives-syntax')
  return references.filter((reference) => reference.deref() !== undefined).length
}
