// Runs after each test file that shares its worker and starts processes. It kills the processes that the file has left
// running, for example after a timeout, because they would slow down the files that follow.
import { killOwnProcesses } from '@quorate/laboratory/self-test/processes/own-processes'
import { afterAll } from 'vitest'

afterAll(killOwnProcesses)
