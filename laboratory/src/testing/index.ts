// The public API of `quorate/testing`: clusters that run in one process under virtual time, fault
// injection, and checks of the guarantees. It is built on simulator/.
export { type ChaosOptions, type ChaosReport, runChaos, type Scenario } from './chaos.ts'
export { ChaosFailure } from './chaos-failure.ts'
export { type ChaosTestOptions, chaosTest, type TestRunner } from './chaos-test.ts'
export type { TimeMode } from './driver.ts'
export { type Fault, type FaultKind, type FaultPlan, faultKinds, parseFaultPlan } from './fault.ts'
export { type FaultOptions, type FaultPlanOptions, faultPlan, faults } from './fault-arbitrary.ts'
export type { ProcessStore } from './process-store.ts'
export type { TestCluster } from './test-cluster.ts'
export { testCluster } from './test-cluster.ts'
export { TestClusterError, type TestClusterReason } from './test-cluster-error.ts'
export type {
  CorruptOptions,
  CrashOptions,
  FillDiskOptions,
  PauseOptions,
  ProcessHandle,
  TestClientOptions,
  TestClusterOptions,
  TestUser,
  UntilOptions,
} from './test-cluster-options.ts'
export type { TimelineEntry } from './timeline.ts'
export type { ProcessContext, ProcessFunction, ProcessOptions } from './user-process.ts'
