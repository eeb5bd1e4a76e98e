// Repeats an asynchronous call with bounded concurrency, which is how the endurance tests fill a cluster.

/** Calls `send` `count` times, with at most `atOnce` calls in progress. It stops early when one returns false. */
export async function repeat(
  count: number,
  atOnce: number,
  send: () => Promise<unknown>,
): Promise<void> {
  let left = count
  const sender = async (): Promise<void> => {
    while (left-- > 0) if ((await send()) === false) left = 0
  }
  await Promise.all(Array.from({ length: atOnce }, sender))
}
