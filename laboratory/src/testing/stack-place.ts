// Finds the line of user code in a call stack: the nearest frame outside Node, installed packages and
// this directory.

const own = import.meta.url.slice('file://'.length, import.meta.url.lastIndexOf('/') + 1)

/** Returns the nearest frame that belongs neither to Node nor to this directory. */
export function nearestPlace(stack: string): string | undefined {
  return linesOf(stack)[0]
}

/** Like `nearestPlace`, but also skips the frames of installed packages. */
export function userPlace(stack: string): string | undefined {
  return linesOf(stack).find((line) => !isOfPackage(line))
}

export function isOfPackage(line: string): boolean {
  return line.includes('/node_modules/')
}

function linesOf(stack: string): string[] {
  return stack
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line.startsWith('at '))
    .filter((line) => !line.includes('node:') && !line.includes(own))
    .map((line) => line.slice('at '.length))
}
