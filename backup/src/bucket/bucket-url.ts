// Reads the URL of a backup directory in a bucket. As in the AWS command line, the prefix is taken literally, so a
// percent sign or a space in it is part of the keys.
import { QuorateError } from '@quorate/protocol'

export interface BucketUrl {
  readonly bucket: string
  /** The URL in its usual form, `s3://bucket/prefix`, without a slash at its end. */
  readonly folder: string
}

/** A key may have 1,024 bytes, and the names below the prefix need some of them. */
const prefixBytesMax = 900

export function isBucketUrl(text: string): boolean {
  return /^s3:/i.test(text)
}

/** Throws QUORATE_INVALID_ARGUMENT unless `text` names a bucket and an optional prefix. */
export function parseBucketUrl(text: string): BucketUrl {
  const [, bucket, path = ''] = /^s3:\/\/([^/]+)(?:\/(.*))?$/is.exec(text) ?? []
  // The URL is not repeated here, because it would show the secret.
  if (/^s3:\/\/[^/]*(?:@|:.*@)/is.test(text))
    throw invalid(
      'an s3:// URL takes no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY',
    )
  const shown = JSON.stringify(text)
  if (bucket === undefined) throw invalid(`${shown} must have the form s3://BUCKET/PREFIX`)
  if (bucket.includes(':'))
    throw invalid(
      `${shown} must begin with the bucket; put the server's address in AWS_ENDPOINT_URL`,
    )
  if (!/^[a-z0-9][\w.-]{1,253}[a-z0-9]$/i.test(bucket))
    throw invalid(
      `${shown} does not begin with the name of a bucket, which has at least 3 letters, digits, dots or hyphens`,
    )
  const parts = path.split('/').filter((part) => part !== '')
  if (parts.some((part) => part === '.' || part === '..' || /[\p{Cc}\\]/u.test(part)))
    throw invalid(
      `the prefix of ${shown} must not contain ".", ".." or a backslash or control character`,
    )
  if (/\?\w+=/.test(path))
    throw invalid('an s3:// URL takes no query; set AWS_REGION or AWS_ENDPOINT_URL instead')
  if (new TextEncoder().encode(path).byteLength > prefixBytesMax)
    throw invalid(`the prefix in s3://${bucket} must not be longer than ${prefixBytesMax} bytes`)
  return { bucket, folder: [`s3://${bucket}`, ...parts].join('/') }
}

function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}
