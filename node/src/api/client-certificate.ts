// Describes the certificate that a client has presented in its TLS handshake.

export interface ClientCertificate {
  /**
   * Why the node does not accept the certificate, such as `it is not signed by an authority of --client-ca`. It is
   * absent if the certificate is valid. Invariant: a certificate with a problem has no names.
   */
  readonly problem?: string
  /** The URIs among the subject alternative names, such as a SPIFFE id. */
  readonly uris: readonly string[]
  /** The DNS names among the subject alternative names, in lower case. */
  readonly dnsNames: readonly string[]
  /** The spellings of the subject that a user's credential can match. The first is that of RFC 2253, as Kafka uses it. */
  readonly subjects: readonly string[]
}
