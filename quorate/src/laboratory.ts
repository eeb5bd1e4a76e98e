// The entry `quorate/laboratory`: plans, simulated clusters, checkers, clusters of real processes, and
// the simulated disk and network below them. These names were published, so the list is frozen: a test
// fails if one is removed or added. Code in this repository imports other names from their own files.
// Users who want to test their own handlers use `quorate/testing`.

export {
  checkRemade,
  type ReadOfName,
  type SentToName,
} from '@quorate/laboratory/self-test/checkers/remade'
export { type PlanKind, planKinds } from '@quorate/laboratory/self-test/draw/plan-kinds'
export { planOfSeed } from '@quorate/laboratory/self-test/draw/plan-of-seed'
export { bridgeOf, staysAway } from '@quorate/laboratory/self-test/faults/healing'
export { checkLostEntries } from '@quorate/laboratory/self-test/harness/lost-entries'
export { runPlan } from '@quorate/laboratory/self-test/harness/run-plan'
export type { RunResult } from '@quorate/laboratory/self-test/harness/run-result'
export { counts, Totals } from '@quorate/laboratory/self-test/harness/run-result'
export { readHistory, writeHistory } from '@quorate/laboratory/self-test/history/file.io'
export {
  type FaultWord,
  faultWords,
  inapplicableFaults,
  isProcessFault,
  whyNot,
} from '@quorate/laboratory/self-test/processes/applicable-faults'
export {
  complete,
  differences,
  dumpOf,
  stillDamaged,
} from '@quorate/laboratory/self-test/processes/cluster-checks'
export {
  type CommandOptions,
  type CommandResult,
  quorate,
  quorateScript,
  runCommand,
} from '@quorate/laboratory/self-test/processes/command'
export { drawProcessPlan } from '@quorate/laboratory/self-test/processes/draw-process-plan'
export {
  type Damage,
  type DamagedRange,
  damageFile,
  type FileKind,
  filesOfKind,
} from '@quorate/laboratory/self-test/processes/file-damage'
export { LiveLog } from '@quorate/laboratory/self-test/processes/live-log'
export {
  LocalCluster,
  readyTimeoutMs,
  temporaryFolder,
} from '@quorate/laboratory/self-test/processes/local-cluster'
export { LocalNode, type NodePlace } from '@quorate/laboratory/self-test/processes/local-node'
export {
  disownProcess,
  isRunning,
  ownProcess,
  signalProcess,
} from '@quorate/laboratory/self-test/processes/own-processes'
export {
  PlannedCluster,
  type PlannedOptions,
} from '@quorate/laboratory/self-test/processes/planned-cluster'
export { RecordedLoad } from '@quorate/laboratory/self-test/processes/recorded-load'
export { RecordedReader } from '@quorate/laboratory/self-test/processes/recorded-reader'
export { type ProxyMode, TcpProxy } from '@quorate/laboratory/self-test/processes/tcp-proxy'
export { type WaitOptions, waitUntil } from '@quorate/laboratory/self-test/processes/wait-until'
export {
  runSeeds,
  type SeedResult,
  type SeedRuns,
} from '@quorate/laboratory/self-test/runs/run-seeds'
export { shrinkFailing } from '@quorate/laboratory/self-test/runs/shrink-failing'
export { traceKinds } from '@quorate/laboratory/self-test/trace/trace-kinds'
export {
  checkLine,
  traceHeading,
  traceLine,
  traceText,
} from '@quorate/laboratory/self-test/trace/trace-line'
export { Workload } from '@quorate/laboratory/self-test/workloads/workload'
export { checkHistory } from '@quorate/laboratory/simulator/checkers/check-history'
export { GroupLedger } from '@quorate/laboratory/simulator/checkers/group-ledger'
export { OneLeader } from '@quorate/laboratory/simulator/checkers/one-leader'
export { FaultAtlas } from '@quorate/laboratory/simulator/cluster/atlas'
export { PublishedCluster as SimulatedCluster } from '@quorate/laboratory/simulator/cluster/published-cluster'
export type { SimulatedNode } from '@quorate/laboratory/simulator/cluster/simulated-node'
export { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
export { aim } from '@quorate/laboratory/simulator/cluster/targets'
export { type CrashPoint, DiskCrash } from '@quorate/laboratory/simulator/devices/crash-points'
export {
  type DamageableFile,
  type DamageableKind,
  damageableFiles,
  damageableKinds,
  type EntryPlace,
  entryPlaces,
  pickFile,
} from '@quorate/laboratory/simulator/devices/damageable-files'
export {
  type Copies,
  type DiskImage,
  type IntactCopies,
  type IntactReplica,
  intactCopies,
  syncedImage,
} from '@quorate/laboratory/simulator/devices/intact-copies'
export type { NetworkFault } from '@quorate/laboratory/simulator/devices/network-faults'
export type { DamageDone, DiskDamage } from '@quorate/laboratory/simulator/devices/simulated-damage'
export {
  type DiskFault,
  type DiskOperation,
  SimulatedDisk,
  type SimulatedDiskOptions,
} from '@quorate/laboratory/simulator/devices/simulated-disk'
export type { SimulatedNetworkOptions } from '@quorate/laboratory/simulator/devices/simulated-link'
export { SimulatedNetwork } from '@quorate/laboratory/simulator/devices/simulated-network'
export {
  SyncedEntries,
  type SyncedEntry,
} from '@quorate/laboratory/simulator/devices/synced-entries'
export {
  type Anomaly,
  type AnomalyName,
  anomalyTable,
  isFatal,
  type Severity,
  sameNameMax,
} from '@quorate/laboratory/simulator/history/anomaly'
export {
  type History,
  HistoryError,
  type HistoryEvent,
  type HistoryHeader,
  type HistorySetting,
  type PolledRecord as ReadRecord,
} from '@quorate/laboratory/simulator/history/event'
export {
  type Interval,
  type Linearizability,
  linearizability,
  type SequentialObject,
} from '@quorate/laboratory/simulator/history/linearize'
export { HistoryRecorder } from '@quorate/laboratory/simulator/history/recorder'
export { makeValue, valueMark, valueMarks } from '@quorate/laboratory/simulator/history/values'
export { type FaultName, faultTable } from '@quorate/laboratory/simulator/plan/fault-table'
export { type Plan, parsePlan, type Step, topicName } from '@quorate/laboratory/simulator/plan/plan'
export { tameGroup } from '@quorate/laboratory/simulator/plan/plan-consumers'
export {
  limitNames,
  type PlanLimits,
  tinyLimits,
} from '@quorate/laboratory/simulator/plan/plan-limits'
export { tameHeld } from '@quorate/laboratory/simulator/plan/plan-senders'
export { firstCursor, simpler } from '@quorate/laboratory/simulator/plan/plan-shrink'
export {
  type ProbeName,
  type ProvokeSite,
  probeNames,
  probeTable,
  provokeSites,
  sitesOf,
} from '@quorate/laboratory/simulator/plan/probe-table'
export {
  type Shrinking,
  shrinkPlan,
  violationKind,
} from '@quorate/laboratory/simulator/plan/smallest-plan'
export { parseTarget } from '@quorate/laboratory/simulator/plan/target-grammar'
export { BrokerNode } from '@quorate/node/assembly/node'
export type { NodeEnvironment, NodeOptions } from '@quorate/node/config/node-environment'
export type { EventLog } from '@quorate/node/observe/log'
export type { Disk } from '@quorate/node/storage/disk/disk'
export { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
export {
  type ClusterPlan as FormatPlan,
  type JoinedNode,
  newPlan,
} from '@quorate/node/storage/folder/plan'
export { chainText } from '@quorate/node/storage/log/chain'
export {
  type DecodedConfiguration,
  decodeConfiguration,
} from '@quorate/node/storage/log/configuration-entry'
export {
  EntryType,
  metadataShard as metadataGroup,
  parseShardKey as parseGroupKey,
  type ShardId as GroupId,
  type ShardKey as GroupKey,
  shardKey as groupKey,
} from '@quorate/node/storage/log/log-entry'
export { type Dump, dumpStorage } from '@quorate/node/storage/offline/dump'
export { formatNode } from '@quorate/node/storage/offline/format'
