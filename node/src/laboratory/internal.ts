// The entry `quorate/internal`, through which cluster-tests and bench import laboratory names that no
// release has published. It exists only inside this repository: scripts/pack leaves it out of the
// packages, so its names may change at any time. Add new names here, never to index.ts.

export { ownerLogin } from '../access/owner.ts'
export { tokenVerifier } from '../access/verifiers.ts'
export { latestLevel } from '../limits/level.ts'
export { freePorts } from '../mesh/free-ports.io.ts'
export { encodeMachine, MachineDecoder } from '../partition/machine/machine-codec.ts'
export { partKinds } from '../partition/parts/part-kinds.ts'
export { SimulatedClient } from './cluster/simulated-client.ts'
export { tameFabric } from './plan/plan-fabric.ts'
export { tameFeatures, tameMembers, tameVersion } from './plan/plan-features.ts'
export { ChaosFabric, type Uplink } from './processes/chaos-fabric.ts'
export { ChaosRun } from './processes/chaos-run.ts'
export { NatsCluster, type NatsClusterOptions } from './processes/nats-cluster.ts'
export { NatsServer } from './processes/nats-server.ts'
export { runSeedsOn } from './runs/run-seeds.ts'
export { simulatorFlags } from './runs/simulator-flags.ts'
export { WorkerProcess } from './runs/worker-process.ts'
