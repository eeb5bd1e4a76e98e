// Describes the certificate that a client has presented in its TLS handshake.

import type { CertificateNames } from '../text/certificate-names.ts'

export interface ClientCertificate extends CertificateNames {
  /**
   * Why the node does not accept the certificate, such as `the certificate has expired`. It is absent if the
   * certificate is valid. Invariant: a certificate with a problem has no names.
   */
  readonly problem?: string
}
