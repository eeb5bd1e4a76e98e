// Reads the files with which a client logs in. Other programs replace such files while the client runs, so the client
// reads them again, and keeps their last good content if they have become unusable.
import { readFileSync, statSync } from 'node:fs'
import { fileBytes, fileText } from '@quorate/protocol/private'
import { invalid } from '../common/arguments.ts'
import { warn } from '../common/warning.io.ts'
import type { CertificateLogin } from '../transport/handshake.ts'
import { certificateLogin, type PemSource } from './client-certificate.io.ts'
import { whyNoToken } from './login.io.ts'

/**
 * Returns a function that calls `read` again. If that throws, for example while a file is being replaced, the function
 * warns and returns the last good content, which at first is `first`.
 */
export function rereading<Content>(
  first: Content,
  read: (last: Content) => Content,
): () => Content {
  let current = first
  let lastProblem: string | undefined
  return () => {
    try {
      current = read(current)
      lastProblem = undefined
    } catch (error) {
      const { message } = error as Error
      if (message !== lastProblem) {
        warn(
          'QUORATE_INVALID_ARGUMENT',
          `${message}. The client keeps the credentials that it has.`,
        )
      }
      lastProblem = message
    }
    return current
  }
}

/** Throws QUORATE_INVALID_ARGUMENT if the file does not hold exactly one token. */
export function readTokenFile(path: string): string {
  const name = `the tokenFile ${path}`
  const token = fileText(bytesOf(name, path))
  const problem = whyNoToken(token)
  if (problem !== undefined) throw invalid(`${name} holds ${problem}`)
  return token
}

/** Throws QUORATE_INVALID_ARGUMENT if the files cannot be used. Without `keyFile`, the key is in `certFile`. */
export function readCertificateFiles(
  certFile: string,
  keyFile: string = certFile,
): CertificateLogin {
  const source = (name: string, path: string): PemSource => ({ name, content: bytesOf(name, path) })
  const certificate = source(`the certificate file ${certFile}`, certFile)
  const key = keyFile === certFile ? certificate : source(`the key file ${keyFile}`, keyFile)
  return certificateLogin(certificate, key, `in ${certFile}`)
}

function bytesOf(name: string, path: string): Uint8Array {
  return fileBytes(path, { readFileSync, statSync }, (problem) => invalid(`${name} ${problem}`))
}
