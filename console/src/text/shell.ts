// Writes the command line that does the same as an action.
import { type CommandFlags, commandWords, shellWord } from '@quorate/protocol/browser'
import { visible } from './user-text.ts'

/** Returns a `quorate` command that can be pasted into a shell. */
export function command(
  verbs: string,
  names: readonly (string | number)[],
  flags?: CommandFlags,
): string {
  return commandWords(verbs, names, flags).map(visibleShellWord).join(' ')
}

/** Quotes a word for a shell. Hidden characters are written as escapes, so that what is pasted is what was shown. */
export function visibleShellWord(word: string): string {
  if (visible(word) === word) return shellWord(word)
  const escaped = Array.from(new TextEncoder().encode(word), (byte) =>
    byte >= 32 && byte < 127 && byte !== 39 && byte !== 92
      ? String.fromCharCode(byte)
      : `\\x${byte.toString(16).padStart(2, '0')}`,
  )
  return `$'${escaped.join('')}'`
}
