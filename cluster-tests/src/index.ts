// Exports the harness for real-process clusters to the benchmarks. Simulations and tests import
// their files directly.

export type {
  CommandOptions,
  CommandResult,
  NodePlace,
  PlannedOptions,
  ProxyMode,
  WaitOptions,
} from 'quorate/laboratory'
export {
  differences,
  LocalCluster,
  LocalNode,
  PlannedCluster,
  quorate,
  quorateScript,
  runCommand,
  TcpProxy,
  temporaryFolder,
  waitUntil,
} from 'quorate/laboratory'
export { chromiumPath, launchBrowser } from './console/browser.ts'
export { memoryArguments, memoryInUse, residentBytesOf } from './process/node-usage.ts'
export { RawConnection, type RawLogin } from './process/raw-connection.ts'
export type { Acknowledged, Refused } from './process/steady-producer.ts'
export { compareWithPartition, SteadyProducer } from './process/steady-producer.ts'
export type { WorkerNote } from './process/workers.ts'
export { disorders, jobsOf, sendJobs, untilSettled, Workers } from './process/workers.ts'
export { isNatsServerInstalled, natsServerCommand, startNats } from './stock-clients/nats-server.ts'
export type { Burst, Counted, Servers } from './stock-clients/scenarios.ts'
export { burst, drains, fives, fresh, replacements, shares } from './stock-clients/scenarios.ts'
