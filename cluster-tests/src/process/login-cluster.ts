// Starts a secure cluster of real nodes that trusts a test issuer and an authority for client certificates.
import { join } from 'node:path'
import { PlannedCluster, type PlannedOptions, quorate, temporaryFolder } from 'quorate/laboratory'
import { ClientCertificates } from './client-certificates.ts'
import { TestIssuer } from './test-issuer.ts'

export class LoginCluster {
  readonly cluster: PlannedCluster
  readonly issuer: TestIssuer
  readonly certificates: ClientCertificates
  /** The authority of the nodes' own certificates, which clients must trust. */
  readonly caFile: string

  private constructor(cluster: PlannedCluster, issuer: TestIssuer, signer: ClientCertificates) {
    this.cluster = cluster
    this.issuer = issuer
    this.certificates = signer
    this.caFile = join(cluster.folder, 'ca.pem')
  }

  /** Resolves when all nodes are ready. The default is one node. */
  static async start(options: PlannedOptions = {}): Promise<LoginCluster> {
    const { folder = temporaryFolder('logins') } = options
    const certificates = await ClientCertificates.create(join(folder, 'clients'))
    const issuer = await TestIssuer.start()
    const flags = [
      `--client-ca=${certificates.caFile}`,
      `--oidc-issuer=${issuer.url}`,
      `--oidc-audience=${issuer.audience}`,
      `--oidc-client-id=${issuer.consoleClientId}`,
      ...(options.arguments ?? []),
    ]
    try {
      const all = { nodes: 1, ...options, folder, secure: true, arguments: flags } as const
      return new LoginCluster(await PlannedCluster.start(all), issuer, certificates)
    } catch (error) {
      await issuer.stop()
      throw error
    }
  }

  /** Runs a `quorate` command as the cluster's owner, and returns its output. Rejects if it fails. */
  async command(...words: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await quorate([...words, '--plan', this.cluster.planFile])
    if (exitCode !== 0) throw new Error(`quorate ${words.join(' ')}: ${stderr}`)
    return stdout
  }

  /** Runs `quorate user add`, as in `addUser('shop', '--oidc', 'sub=shop', '--produce', 'orders')`. */
  addUser(name: string, ...flags: readonly string[]): Promise<string> {
    return this.command('user', 'add', name, ...flags)
  }

  async stop(): Promise<void> {
    await Promise.all([this.cluster.stop(), this.issuer.stop()])
  }
}
