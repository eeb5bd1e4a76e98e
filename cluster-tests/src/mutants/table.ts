// All bugs that the simulator must find. They are put in while a child process loads its modules
// (loader.ts): no product file knows of them and none is changed. Each patch must fit exactly one
// place (place.ts), and its file must really be loaded, else the test fails. Drawn plans must find each within its
// budget, by a violation that speaks of its harm; its small plan in `mutants/` must find it again, and
// the unbroken build must pass that plan.
import { accessMutants } from './access-mutants.ts'
import { backupMutants } from './backup-mutants.ts'
import { combinedMutants } from './combined-mutants.ts'
import { compactionMutants } from './compaction-mutants.ts'
import { consumerProtocolMutants } from './consumer-protocol-mutants.ts'
import { fabricMutants } from './fabric-mutants.ts'
import { groupMutants } from './group-mutants.ts'
import { growthMutants } from './growth-mutants.ts'
import { heldMutants } from './held-mutants.ts'
import { journalMutants } from './journal-mutants.ts'
import { kafkaMutants } from './kafka-mutants.ts'
import { kafkaTransactionMutants } from './kafka-transaction-mutants.ts'
import { lifeMutants } from './life-mutants.ts'
import type { Mutant } from './mutant.ts'
import { nodeMutants } from './node-mutants.ts'
import { quotaMutants } from './quota-mutants.ts'
import { raftMutants } from './raft-mutants.ts'
import { storageMutants } from './storage-mutants.ts'
import { timerMutants } from './timer-mutants.ts'
import { zoneMutants } from './zone-mutants.ts'

export const mutants: readonly Mutant[] = [
  ...raftMutants,
  ...storageMutants,
  ...nodeMutants,
  ...lifeMutants,
  ...groupMutants,
  ...heldMutants,
  ...combinedMutants,
  ...accessMutants,
  ...quotaMutants,
  ...fabricMutants,
  ...timerMutants,
  ...zoneMutants,
  ...backupMutants,
  ...journalMutants,
  ...kafkaMutants,
  ...kafkaTransactionMutants,
  ...consumerProtocolMutants,
  ...growthMutants,
  ...compactionMutants,
]

export function mutantOf(name: string): Mutant {
  const mutant = mutants.find((each) => each.name === name)
  if (mutant === undefined) throw new Error(`no mutant ${name}`)
  return mutant
}
