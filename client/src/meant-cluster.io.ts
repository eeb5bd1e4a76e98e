// Tells from a client's credentials which cluster they are for. On a fabric where several clusters answer, the client
// connects to that one.
import { X509Certificate } from 'node:crypto'
import { readPem } from '@quorate/protocol/private'

export interface ClusterClues {
  /** The certificates that the client trusts, in PEM format. */
  readonly ca?: string | readonly string[] | undefined
  /** The id that a credentials file, a cluster plan or a data directory contains. */
  readonly clusterId?: string | undefined
}

/** The subject of an authority that quorate has made for a cluster has this text, followed by the cluster's id. */
const prefix = 'O=quorate cluster '

/**
 * Returns the id of the cluster, or undefined if nothing names one. The authority comes first, because `cert trust`
 * points a credentials file at a restored cluster and leaves its `clusterId` as it is.
 */
export function meantCluster({ ca = [], clusterId }: ClusterClues): string | undefined {
  const ids = readPem([ca].flat().join('\n'), X509Certificate)
    .certificates.flatMap(({ subject = '' }) => subject.split('\n'))
    .flatMap((part) => (part.startsWith(prefix) ? part.slice(prefix.length) : []))
  return new Set(ids).size === 1 ? ids[0] : clusterId
}
