// Runs before each file of tests. Properties draw from one seed, so that a run fails because of the
// change that it tests; searches for new cases name other seeds.
import fc from 'fast-check'

const { PROPERTY_SEED: seed = '1' } = process.env
if (!/^-?\d+$/.test(seed)) throw new Error(`PROPERTY_SEED is '${seed}', not a whole number`)
fc.configureGlobal({ seed: Number(seed) })
