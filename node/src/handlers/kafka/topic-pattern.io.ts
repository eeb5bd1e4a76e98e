// Compiles the patterns with which Kafka consumers subscribe to topics. They have the syntax of RE2, and re2js matches
// them in linear time. It is loaded on first use, so that nodes without such consumers start without it.

import { createRequire } from 'node:module'
import type * as Re2 from 're2js'
import { KafkaArgumentError } from '../../api/kafka-errors.ts'

/**
 * The limit on both the characters of a pattern and the instructions that it compiles to. The time to match one name is
 * proportional to the instructions.
 */
const sizeMax = 2048
/** A pattern that might compile to more instructions is refused unseen, because compiling it could block the node. */
const estimateMax = 32 * sizeMax
/** RE2 refuses nested repetitions that make more copies than this. */
const copiesMax = 1000
/** A class such as `\pL` has hundreds of ranges, so a pattern full of them takes hundreds of milliseconds to compile. */
const unicodeClassesMax = 16

let re2: typeof Re2 | undefined

/** Returns a function that tells whether the pattern matches a whole name. Throws INVALID_REGULAR_EXPRESSION. */
export function compileTopicPattern(pattern: string): (name: string) => boolean {
  if (pattern.length > sizeMax) throw invalid(`it has more than ${sizeMax} characters`)
  // Folding the case of a wide range of characters takes milliseconds, and no topic name has such characters.
  if (/\(\?[msU-]*i/.test(pattern) && /[^\0-\x7f]|\\x\{|\\p/i.test(pattern))
    throw invalid('a pattern that ignores case must not name Unicode characters or classes')
  if ((pattern.match(/\\p/gi)?.length ?? 0) > unicodeClassesMax)
    throw invalid(`it names more than ${unicodeClassesMax} Unicode classes`)
  const tooLarge = `with its repetitions written out, it is longer than about ${sizeMax} characters`
  if (estimatedSize(pattern) > estimateMax) throw invalid(tooLarge)
  re2 ??= createRequire(import.meta.url)('re2js') as typeof Re2
  try {
    const compiled = re2.RE2JS.compile(pattern)
    if (compiled.programSize() > sizeMax) throw invalid(tooLarge)
    return (name) => compiled.testExact(name)
  } catch (error) {
    throw error instanceof re2.RE2JSException ? invalid(error.message) : error
  }
}

/**
 * Returns an upper bound on the length of a pattern with its counted repetitions written out. It assumes that a
 * repetition after a group or a quotation repeats the whole pattern.
 */
function estimatedSize(pattern: string): number {
  let [length, copies] = [pattern.length, 1]
  for (const [, afterGroup, least, most] of pattern.matchAll(/(\)|\\E)?\{(\d+)(?:,(\d*))?\}/g)) {
    const count = Math.min(copiesMax, Math.max(1, Number(least), Number(most ?? 0)))
    if (afterGroup === undefined) length += count
    else copies = Math.min(copiesMax, copies * count)
  }
  return length * copies
}

function invalid(reason: string): KafkaArgumentError {
  return new KafkaArgumentError(
    'INVALID_REGULAR_EXPRESSION',
    `the pattern of the subscription is refused: ${reason}`,
  )
}
