// A bug in how replicas are spread over zones. Fault plans that take a whole zone away must find it.
import { inFile, type Mutant } from './mutant.ts'

const inRequests = inFile('node/src/metadata/metadata-request.ts')

export const zoneMutants: readonly Mutant[] = [
  {
    name: 'placement-ignores-zones',
    kind: 'sim-zones',
    harm: 'two replicas of a partition share a zone, and the partition stops when that zone fails',
    patches: [inRequests('new Topology(state.nodes.values())', 'new Topology([])')],
    budget: { plans: 10, cpuSeconds: 60 },
    says: /no write succeeds while zone:\d is lost/,
  },
]
