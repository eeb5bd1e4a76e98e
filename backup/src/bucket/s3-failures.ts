// Turns an error of the AWS SDK into a cause and advice, and decides whether a retry can help.
import type { StoreFailure } from './object-store.ts'

/** The fields that the errors of the SDK and of Node.js may have. */
export interface S3Error extends Error {
  readonly code?: string
  readonly Code?: string
  readonly $response?: {
    readonly statusCode?: number
    readonly headers?: Readonly<Record<string, string | undefined>>
  }
}

/** An error whose cause and advice are known where it is thrown. */
export class KnownFailure extends Error {
  readonly failure: StoreFailure

  constructor(failure: StoreFailure) {
    super(failure.reason)
    this.failure = failure
  }
}

const checkEndpoint = 'check that AWS_ENDPOINT_URL names the S3 port of the server'
const checkNetwork =
  'check the server, the network and AWS_ENDPOINT_URL, then run the command again'
const checkCredentials = 'check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE'

export const invalidEndpoint: StoreFailure = lasting(
  'the endpoint is not an http:// or https:// URL',
  'set AWS_ENDPOINT_URL to a URL such as https://s3.example.com:9000',
)

const transientCodes =
  /^(?:RequestTimeout|RequestTimeTooSkewed|SlowDown|OperationAborted|BadDigest|IncompleteBody|IDPCommunicationError|Throttling)/
const credentialCodes =
  /^(?:InvalidAccessKeyId|SignatureDoesNotMatch|ExpiredToken|InvalidToken|InvalidIdentityToken|InvalidClientTokenId)/
const networkProblems: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'refuses the connection',
  ECONNRESET: 'has closed the connection',
  EPIPE: 'has closed the connection',
  ENOTFOUND: 'has an unknown host name',
}

/** `server` is the origin of the endpoint, and `region` the region for which the request was signed. */
export function storeFailureOf(error: S3Error, server: string, region: string): StoreFailure {
  if (error instanceof KnownFailure) return error.failure
  if (error.name === 'CredentialsProviderError' || error.name === 'TokenProviderError') {
    const advice =
      'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give this machine or pod a role'
    // The message about a failed `credential_process` repeats its arguments and its output, which may be secret.
    const said = error.message.startsWith('Command failed')
      ? 'credential_process has failed'
      : textOf(error)
    return lasting(`no AWS credentials were found (${said})`, advice)
  }
  const status = error.$response?.statusCode ?? 0
  if (status >= 300) return refusalOf(error, status, server, region)
  const code = error.code ?? ''
  if (code === 'ERR_INVALID_URL') return invalidEndpoint
  if (/CERT|SELF_SIGNED|UNABLE_TO_VERIFY/.test(code)) {
    const advice =
      'check the host name, and set NODE_EXTRA_CA_CERTS to the file of a private certificate authority'
    return lasting(`the certificate of ${server} is not trusted (${code})`, advice)
  }
  if (/^(?:EPROTO$|HPE_|ERR_SSL_WRONG_VERSION)/.test(code))
    return lasting(
      `${server} speaks another protocol`,
      `${checkEndpoint}, with http:// or https://`,
    )
  if (
    /^(?:E(?!RR_)[A-Z_]+|ERR_(?:SSL|STREAM|SOCKET)_\w+)$/.test(code) ||
    error.name === 'TimeoutError'
  )
    return passing(
      `${server} ${networkProblems[code] ?? `cannot be reached (${code || 'timeout'})`}`,
    )
  if (status > 0) return notS3(server).failure
  return lasting(
    `the AWS settings are not valid (${textOf(error)})`,
    'check the variables that begin with AWS_, and the profile',
  )
}

function refusalOf(error: S3Error, status: number, server: string, region: string): StoreFailure {
  const code = error.Code
  const said = code === undefined ? `status ${status}` : `${code.slice(0, 64)}: ${textOf(error)}`
  const rightRegion = error.$response?.headers?.['x-amz-bucket-region'] ?? region
  if (code === 'NoSuchBucket')
    return lasting(
      `${server} has no such bucket`,
      'check the name of the bucket and AWS_ENDPOINT_URL, or create the bucket',
    )
  if (rightRegion !== region && (status === 301 || status === 307 || status === 400))
    return lasting(
      `the bucket is in the region ${rightRegion}, not ${region}`,
      `set AWS_REGION=${rightRegion}`,
    )
  if (code === 'AuthorizationHeaderMalformed')
    return lasting(
      `${server} refuses the request (${said})`,
      'set AWS_REGION to the region of the bucket',
    )
  if (credentialCodes.test(code ?? ''))
    return lasting(`${server} refuses the credentials (${code})`, checkCredentials)
  if (status === 507 || /Quota|StorageFull/.test(code ?? ''))
    return lasting(
      `the bucket is full (${said})`,
      'free up space or raise the quota; earlier backups are intact',
    )
  const isBusy = status === 408 || status === 429 || (status >= 500 && status !== 501)
  if (isBusy || transientCodes.test(code ?? '')) return passing(`${server} answers with ${said}`)
  if (code === 'InvalidObjectState')
    return lasting(
      'the object has been archived',
      'restore it, and remove the lifecycle rule that archives backups',
    )
  if (status === 401 || status === 403) {
    const advice = `${checkCredentials}; the user needs s3:ListBucket, s3:GetObject, and for writing s3:PutObject and s3:DeleteObject`
    return lasting(`${server} denies access (${said})`, advice)
  }
  return lasting(`${server} answers with ${said}`, checkEndpoint)
}

export function notS3(server: string): KnownFailure {
  return new KnownFailure(lasting(`${server} does not answer like an S3 server`, checkEndpoint))
}

export function lasting(reason: string, advice: string): StoreFailure {
  return { reason, advice, isTransient: false }
}

export function passing(reason: string): StoreFailure {
  return { reason, advice: checkNetwork, isTransient: true }
}

function textOf({ message }: Error): string {
  return (message.split('\n')[0] ?? '').slice(0, 300)
}
