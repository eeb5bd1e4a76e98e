// Builds the `quorate` commands that doctor, the console and error messages suggest, and quotes them for a shell.

/** The options of a command by flag. `true` is a flag without a value, and a list repeats the flag. */
export type CommandFlags = Readonly<
  Record<string, string | number | boolean | undefined | readonly string[]>
>

/** Returns the unquoted words of a command. `verbs` is its name without `quorate`, such as `group park`. */
export function commandWords(
  verbs: string,
  names: readonly (string | number)[],
  options: CommandFlags = {},
): string[] {
  const flags = Object.entries(options).flatMap(([flag, given]) =>
    [given].flat().flatMap((value) => {
      if (value === undefined || typeof value === 'boolean') return value ? [flag] : []
      return `${value}`.startsWith('-') ? [`${flag}=${value}`] : [flag, `${value}`]
    }),
  )
  const words = names.map(String)
  // A name that begins with a dash goes after `--`, so that it is not read as an option.
  const isDashed = words.some((word) => word.startsWith('-'))
  const rest = isDashed ? [...flags, '--', ...words] : [...words, ...flags]
  return ['quorate', ...verbs.split(' '), ...rest]
}

export function shellLine(command: readonly string[]): string {
  return command.map(shellWord).join(' ')
}

export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}
