// Loaded into each node of away-replica.ts before it starts. Its partitions then keep a row for each
// record.
import { addBallast } from '@quorate/laboratory/self-test/faults/ballast'
import { stateSize } from './size.ts'

addBallast(stateSize)
