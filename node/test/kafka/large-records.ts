// A simulated cluster whose topic `jobs` allows large records.
import type { RestoredScene } from '../../../backup/test/restored-scene.ts'
import type { TestClusterOptions } from '../node/cluster.ts'
import { jobs, onBothSides } from './both-sides.ts'

export const mib = 1024 * 1024

export function withLargeRecords(
  nodes: number,
  body: (scene: RestoredScene) => Promise<void>,
  options: TestClusterOptions = {},
): Promise<void> {
  const allowing = async (scene: RestoredScene): Promise<void> => {
    await scene.client.admin.alterTopic(jobs, { maxMessageBytes: 17 * mib })
    await body(scene)
  }
  return onBothSides(nodes, allowing, options)
}

/** Returns a value that consists of one letter, so that `shapesOf` can describe it briefly. */
export const large = (letter: string, length = 1_300_000): string => letter.repeat(length)

/** Describes each value by its letter and length, and checks that it is intact. */
export function shapesOf(records: readonly { readonly value?: string | null }[]): string[] {
  return records.map(({ value }) => {
    const [letter, length] = [value?.[0] ?? '', value?.length ?? 0]
    return value === letter.repeat(length) ? `${letter}${length}` : 'damaged'
  })
}
