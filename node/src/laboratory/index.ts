// The entry `quorate/laboratory`: plans, simulated clusters, checkers, clusters of real processes, and
// the simulated disk and network below them. These names were published, so the list is frozen: a test
// fails if one is removed or added. New names go into internal.ts. Users who want to test their own
// handlers use testing/index.ts.

export { BrokerNode } from '../assembly/node.ts'
export type { NodeEnvironment, NodeOptions } from '../assembly/node-environment.ts'
export type { EventLog } from '../observe/log.ts'
export { type CrashPoint, DiskCrash } from '../simulation/crash-points.ts'
export {
  type DamageableFile,
  type DamageableKind,
  damageableFiles,
  damageableKinds,
  type EntryPlace,
  entryPlaces,
  pickFile,
} from '../simulation/damageable-files.ts'
export {
  type Copies,
  type DiskImage,
  type IntactCopies,
  type IntactReplica,
  intactCopies,
  syncedImage,
} from '../simulation/intact-copies.ts'
export type { NetworkFault } from '../simulation/network-faults.ts'
export type { DamageDone, DiskDamage } from '../simulation/simulated-damage.ts'
export {
  type DiskFault,
  type DiskOperation,
  SimulatedDisk,
  type SimulatedDiskOptions,
} from '../simulation/simulated-disk.ts'
export type { SimulatedNetworkOptions } from '../simulation/simulated-link.ts'
export { SimulatedNetwork } from '../simulation/simulated-network.ts'
export { SyncedEntries, type SyncedEntry } from '../simulation/synced-entries.ts'
export { createNodeDisk } from '../storage/disk/disk.io.ts'
export type { Disk } from '../storage/disk/disk.ts'
export { type ClusterPlan as FormatPlan, type JoinedNode, newPlan } from '../storage/folder/plan.ts'
export { chainText } from '../storage/log/chain.ts'
export {
  type DecodedConfiguration,
  decodeConfiguration,
} from '../storage/log/configuration-entry.ts'
export {
  EntryType,
  metadataShard as metadataGroup,
  parseShardKey as parseGroupKey,
  type ShardId as GroupId,
  type ShardKey as GroupKey,
  shardKey as groupKey,
} from '../storage/log/log-entry.ts'
export { type Dump, dumpStorage } from '../storage/offline/dump.ts'
export { formatNode } from '../storage/offline/format.ts'
export { checkHistory } from './checkers/check-history.ts'
export { GroupLedger } from './checkers/group-ledger.ts'
export { OneLeader } from './checkers/one-leader.ts'
export { checkRemade, type ReadOfName, type SentToName } from './checkers/remade.ts'
export { SimulatedCluster } from './cluster/cluster.ts'
export { FaultAtlas } from './cluster/faults/atlas.ts'
export { bridgeOf, staysAway } from './cluster/faults/healing.ts'
export { checkLostEntries } from './cluster/harness/lost-entries.ts'
export { runPlan } from './cluster/harness/run-plan.ts'
export type { RunResult } from './cluster/harness/run-result.ts'
export { counts, Totals } from './cluster/harness/run-result.ts'
export type { SimulatedNode } from './cluster/simulated-node.ts'
export { dataFolder } from './cluster/simulated-node.ts'
export { aim } from './cluster/targets.ts'
export { Workload } from './cluster/workloads/workload.ts'
export {
  type Anomaly,
  type AnomalyName,
  anomalyTable,
  isFatal,
  type Severity,
  sameNameMax,
} from './history/anomaly.ts'
export {
  type History,
  HistoryError,
  type HistoryEvent,
  type HistoryHeader,
  type HistorySetting,
  type ReadRecord,
} from './history/event.ts'
export { readHistory, writeHistory } from './history/file.io.ts'
export {
  type Interval,
  type Linearizability,
  linearizability,
  type SequentialObject,
} from './history/linearize.ts'
export { HistoryRecorder } from './history/recorder.ts'
export { makeValue, valueMark, valueMarks } from './history/values.ts'
export { planOfSeed } from './plan/draw/plan-of-seed.ts'
export { type FaultName, faultTable } from './plan/fault-table.ts'
export { type Plan, parsePlan, type Step, topicName } from './plan/plan.ts'
export { tameGroup } from './plan/plan-consumers.ts'
export { type PlanKind, planKinds } from './plan/plan-kinds.ts'
export { limitNames, type PlanLimits, tinyLimits } from './plan/plan-limits.ts'
export { tameHeld } from './plan/plan-senders.ts'
export { firstCursor, simpler } from './plan/plan-shrink.ts'
export {
  type ProbeName,
  type ProvokeSite,
  probeNames,
  probeTable,
  provokeSites,
  sitesOf,
} from './plan/probe-table.ts'
export { type Shrinking, shrinkPlan, violationKind } from './plan/smallest-plan.ts'
export { parseTarget } from './plan/target-grammar.ts'
export {
  type FaultWord,
  faultWords,
  inapplicableFaults,
  isProcessFault,
  whyNot,
} from './processes/applicable-faults.ts'
export { complete, differences, dumpOf, stillDamaged } from './processes/cluster-checks.ts'
export {
  type CommandOptions,
  type CommandResult,
  quorate,
  quorateScript,
  runCommand,
} from './processes/command.ts'
export { drawProcessPlan } from './processes/draw-process-plan.ts'
export {
  type Damage,
  type DamagedRange,
  damageFile,
  type FileKind,
  filesOfKind,
} from './processes/file-damage.ts'
export { LiveLog } from './processes/live-log.ts'
export { LocalCluster, readyTimeoutMs, temporaryFolder } from './processes/local-cluster.ts'
export { LocalNode, type NodePlace } from './processes/local-node.ts'
export { disownProcess, isRunning, ownProcess, signalProcess } from './processes/own-processes.ts'
export { PlannedCluster, type PlannedOptions } from './processes/planned-cluster.ts'
export { RecordedLoad } from './processes/recorded-load.ts'
export { RecordedReader } from './processes/recorded-reader.ts'
export { type ProxyMode, TcpProxy } from './processes/tcp-proxy.ts'
export { type WaitOptions, waitUntil } from './processes/wait-until.ts'
export { runSeeds, type SeedResult, type SeedRuns } from './runs/run-seeds.ts'
export { shrinkFailing } from './runs/shrink-failing.ts'
export { traceKinds } from './trace/trace-kinds.ts'
export { checkLine, traceHeading, traceLine, traceText } from './trace/trace-line.ts'
