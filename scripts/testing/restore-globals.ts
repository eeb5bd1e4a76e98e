// Runs after each test file. Files share their worker, so a spy, a fake timer or a stubbed variable
// that one file leaves behind would otherwise change the tests of whichever file comes next.
import { afterAll, vi } from 'vitest'

afterAll(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
  vi.unstubAllEnvs()
  vi.unstubAllGlobals()
})
