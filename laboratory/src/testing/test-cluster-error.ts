// The error with which a simulated test fails, and its possible reasons.

export const testClusterReasons = {
  stuck: 'nothing that the test waits for has happened for ten minutes of virtual time',
  'not-true': 'the condition of `until` was not true in time',
  'process-failed': 'the function of a process threw, and `cause` is its error',
  'not-simulated':
    'a process used a timer, a socket, a file, a clock or something else that is not simulated',
  violated:
    'the cluster broke a guarantee, which is a bug in quorate; please report it with the seed',
} as const

/** Says why a test cluster failed a test. It is the `reason` of a `TestClusterError`. */
export type TestClusterReason = keyof typeof testClusterReasons

/**
 * The error with which a test cluster fails a test. It rejects the calls that the test is waiting for,
 * or else the test's next call.
 */
export class TestClusterError extends Error {
  override readonly name: string = 'TestClusterError'
  /** The kind of failure, for use in code. `message` explains it to people. */
  readonly reason: TestClusterReason

  constructor(reason: TestClusterReason, message: string, options?: ErrorOptions) {
    super(message, options)
    this.reason = reason
  }
}
