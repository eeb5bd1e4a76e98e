// Describes how a node or a command reaches the NATS servers of its fabric.

/** The options that nodes and commands have in common, under the names of their flags. */
export interface NatsSettings {
  /** A NATS credentials file, or a file with only an NKey seed. */
  readonly fabricCreds?: string | undefined
  /** The authorities that may have signed the servers' certificates. It makes TLS mandatory. */
  readonly fabricCa?: string | undefined
  /** The client certificate, for servers with `verify`. It makes TLS mandatory. */
  readonly fabricCert?: string | undefined
  /** The key of `fabricCert`, unless that file holds it too. */
  readonly fabricKey?: string | undefined
  /** True if TLS begins before the server's greeting, for servers with `handshake_first`. */
  readonly fabricTlsFirst?: boolean | undefined
}

/** All files are read again for each attempt to connect, so they can be replaced while the process runs. */
export interface FabricTarget extends NatsSettings {
  /** The values of `--fabric`. Each may be a list with commas, and the servers are tried in this order. */
  readonly urls: readonly string[]
  /** The name under which the NATS server lists the connection. */
  readonly name: string
  /** Is told of each part of a certificate file that is left out, every time that the file is read. */
  readonly skipped: (reason: string) => void
}

/** Returns a function that passes each reason on only once, because the files are read again and again. */
export function eachOnce(report: (reason: string) => void): FabricTarget['skipped'] {
  const reported = new Set<string>()
  return (reason) => {
    if (!reported.has(reason)) report(reason)
    reported.add(reason)
  }
}
