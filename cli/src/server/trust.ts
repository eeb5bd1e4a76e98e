// `quorate cert trust` replaces the certificates that credentials files trust, and leaves their logins as they are.
// It checks every file before it changes one, so that a wrong argument changes nothing.

import type { X509Certificate } from 'node:crypto'
import { readFileSync, realpathSync, statSync } from 'node:fs'
import { authorityCertificates, commonName } from '@quorate/node/mesh/key-pair.io'
import { isJsonObject } from '@quorate/node/text/shown-json'
import { QuorateError } from '@quorate/protocol'
import { readCredentials } from '@quorate/protocol/private'
import { folderError } from '../common/folder-error.ts'
import { jsonText } from '../common/output.ts'
import { replaceFile } from '../common/replace-file.ts'
import { printable } from '../common/text.ts'

/** This is half the size that a credentials file may have, which leaves room for escapes and the other fields. */
const authorityBytesMax = 512 * 1024
const namesMax = 8

export function runTrust(authorityFile: string, files: readonly string[]): void {
  const certificates = readAuthorities(authorityFile)
  const ca = certificates.join('')
  const changes = files.map((file) => ({ file, text: withAuthority(file, ca) }))
  const estranged = files.filter((file) => losesAllAuthorities(file, certificates))
  const names = certificates.map(({ subject }) => `"${printable(commonName(subject))}"`)
  const trusted = names.length > namesMax ? `${names.length} authorities` : names.join(' and ')
  for (const { file, text } of changes) {
    try {
      // A symbolic link is followed, because the file that it names would otherwise keep the old authority.
      const path = realpathSync(file)
      const owner = statSync(path)
      replaceFile(path, text, { mode: owner.mode & 0o777, owner, isExact: true })
    } catch (error) {
      throw folderError(error, file)
    }
    process.stderr.write(`${file} now trusts only ${trusted}\n`)
  }
  for (const file of estranged) {
    process.stderr.write(
      `warning: ${file} trusts none of its earlier authorities, so it can no longer connect to a cluster that uses one of them; ` +
        `to undo that, run quorate cert trust with that cluster's ca.pem\n`,
    )
  }
  process.stderr.write('a running program reads its file again when it next connects\n')
}

/** Returns true if the file has authorities, and none of them is among the new ones. A rotation always keeps one. */
function losesAllAuthorities(file: string, certificates: readonly X509Certificate[]): boolean {
  const { ca }: { readonly ca?: unknown } = fieldsIn(readFileSync(file)) ?? {}
  if (typeof ca !== 'string' || !ca.includes('BEGIN CERTIFICATE')) return false
  const before = ca.replaceAll(/\s/g, '')
  return !certificates.some(({ raw }) => before.includes(raw.toString('base64')))
}

function readAuthorities(file: string): readonly X509Certificate[] {
  let bytes: Buffer | undefined
  try {
    const found = statSync(file)
    if (found.isFile() && found.size <= authorityBytesMax) bytes = readFileSync(file)
  } catch (cause) {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot read ${file}`, { cause })
  }
  if (bytes === undefined) throw invalid(`${file} is not a regular file of at most 512 KiB`)
  // A credentials file and a plan contain certificates too, so swapped arguments would otherwise go unnoticed.
  if (fieldsIn(bytes) !== undefined) {
    throw invalid(`${file} is JSON; give the authority's certificate first, such as ca.pem`)
  }
  const { certificates, warnings } = authorityCertificates({ name: file, bytes })
  for (const warning of warnings) process.stderr.write(`warning: ${warning}\n`)
  return certificates
}

/** Returns the new text of a credentials file. That text is what is checked, so an invalid `ca` can be replaced. */
function withAuthority(file: string, ca: string): string {
  let text = ''
  const readChanged = (path: string): Uint8Array => {
    const bytes = readFileSync(path)
    const fields = fieldsIn(bytes)
    if (fields === undefined) return bytes
    text = jsonText({ ...fields, ca })
    return Buffer.from(text)
  }
  readCredentials(file, { statSync, readFileSync: readChanged })
  if (text === '') throw invalid(`${file} is not a JSON object`)
  return text
}

/** Parses a JSON object in UTF-8, or in the UTF-16 that Windows PowerShell writes. */
function fieldsIn(bytes: Uint8Array): object | undefined {
  const encoding = bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8'
  try {
    const value: unknown = JSON.parse(new TextDecoder(encoding).decode(bytes))
    return isJsonObject(value) ? value : undefined
  } catch {
    return undefined
  }
}

function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}
