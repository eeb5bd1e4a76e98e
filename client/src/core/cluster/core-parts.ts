// The services through which producers, readers and consumers reach the cluster. client-core.ts creates them.

import type { CoreEnvironment } from '../base/environment.ts'
import type { Calls } from './calls.ts'
import type { ClusterClock } from './cluster-clock.ts'
import type { Connections } from './connections.ts'
import type { RecordSizes } from './record-sizes.ts'
import type { RouteTable } from './routing.ts'
import type { SilenceWatch } from './silence-watch.ts'

export interface CoreParts {
  readonly environment: CoreEnvironment
  readonly connections: Connections
  readonly routing: RouteTable
  readonly silence: SilenceWatch
  readonly calls: Calls
  readonly clock: ClusterClock
  readonly sizes: RecordSizes
}
