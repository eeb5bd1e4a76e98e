// Makes the credential of a user: a password, a token, an NKey, or the name in a certificate or in the tokens of an issuer.
// The command derives the verifier itself, so a secret never reaches a node's metadata. No flag takes a secret, and
// no error shows one.

import { randomBytes } from 'node:crypto'
import { createInterface } from 'node:readline'
import { isWebToken } from '@quorate/node/access/external-identity'
import { passwordVerifier, tokenVerifier } from '@quorate/node/access/verifiers'
import { normalizeCertificateId } from '@quorate/node/text/certificate-names'
import { decodePublicNkey, type UserDescription, type Verifier } from '@quorate/protocol/private'
import type { CliCommand } from '../common/command.ts'
import { InterruptedError, UsageError } from '../common/errors.ts'

export interface CredentialOptions {
  readonly passwordStdin?: boolean
  readonly token?: boolean
  readonly nkey?: string
  readonly certificate?: string
  readonly oidc?: string
  readonly out?: string
}

/** The credential that the flags ask for. It is empty if they ask for none. */
export interface Wanted {
  readonly kind?: 'password' | 'token'
  readonly password?: string
  /** The verifier of a credential whose secret the command never sees. */
  readonly verifier?: Verifier
}

export interface NewCredential {
  readonly verifier: Verifier
  /** The secret, under its name in a credentials file. It is empty if the command never sees the secret. */
  readonly secret: { readonly password?: string; readonly token?: string }
  readonly isGenerated: boolean
}

export interface PasswordSource {
  readonly input: NodeJS.ReadableStream & { readonly isTTY?: boolean }
  readonly output: NodeJS.WritableStream
}

const passwordLength = { min: 12, max: 128 }

/** The credentials that the command cannot generate, each with the advice for a rotation that names no new one. */
const rotationAdvice: Readonly<Record<string, string>> = {
  nkey: 'an NKey; give the new public key with --nkey',
  certificate:
    'a certificate; a renewed one with the same name needs no rotation, and --certificate gives another name',
  oidc: "an issuer's tokens, which need no rotation; --oidc gives another claim",
}

export function credentialOptions(command: CliCommand): CliCommand {
  return command
    .option('--password-stdin', 'read the password from standard input instead of generating one')
    .option('--token', 'generate a token instead of a password')
    .option('--nkey <key>', 'log in with this public NKey, which begins with U')
    .option(
      '--certificate <id>',
      'log in with a client certificate that has this URI, DNS name or subject; the nodes need --client-ca',
    )
    .option(
      '--oidc <claim=value>',
      'log in with the OpenID Connect tokens whose claim has this value or list item; the nodes need --oidc-issuer',
    )
    .option(
      '--out <file>',
      'write a credentials file instead of printing the secret; it gets mode 0600 and must not exist',
    )
}

export async function wantedCredential(
  { passwordStdin, token, nkey, certificate, oidc }: CredentialOptions,
  source?: PasswordSource,
): Promise<Wanted> {
  if (
    [passwordStdin, token, nkey, certificate, oidc].filter((flag) => flag !== undefined).length > 1
  ) {
    throw new UsageError(
      'give only one of --password-stdin, --token, --nkey, --certificate and --oidc',
    )
  }
  if (nkey !== undefined) return { verifier: { kind: 'nkey', publicKey: checkedNkey(nkey) } }
  if (certificate !== undefined)
    return { verifier: { kind: 'certificate', id: normalizeCertificateId(certificate) } }
  if (oidc !== undefined) return { verifier: claimVerifier(oidc) }
  if (token) return { kind: 'token' }
  if (!passwordStdin) return {}
  const password = await readPassword(source ?? { input: process.stdin, output: process.stderr })
  return { kind: 'password', password }
}

/** `user` is the user whose credential is rotated. It gives the salt, and the kind if `wanted` names none. */
export function newCredential(wanted: Wanted, user?: UserDescription): NewCredential {
  if (wanted.verifier) return { verifier: wanted.verifier, secret: {}, isGenerated: false }
  const kind = wanted.kind ?? user?.credentials.at(-1) ?? 'password'
  const advice = rotationAdvice[kind]
  if (advice !== undefined) throw new UsageError(`${user?.name} logs in with ${advice}`)
  // Hexadecimal digits need no quoting in a URL or a shell, and never look like a flag.
  const random = (bytes: number) => randomBytes(bytes).toString('hex')
  if (kind === 'token') {
    const token = random(32)
    return { verifier: tokenVerifier(token), secret: { token }, isGenerated: true }
  }
  const isGenerated = wanted.password === undefined
  const password = wanted.password ?? random(16)
  const verifier = passwordVerifier(password, user?.salt ?? random(16), isGenerated)
  return { verifier, secret: { password }, isGenerated }
}

function claimVerifier(text: string): Verifier {
  if (isWebToken(text.trim())) {
    throw new UsageError(
      '--oidc was given a token, which is secret; give one of its claims as CLAIM=VALUE, such as sub=shop',
    )
  }
  const [, claim, value] = /^([^=\s\p{Cc}]{1,256})=([^\p{Cc}]{1,512})$/u.exec(text) ?? []
  if (claim !== undefined && value?.trim() === value && value !== undefined)
    return { kind: 'oidc', claim, value }
  throw new UsageError(
    `--oidc must be CLAIM=VALUE, such as sub=shop or groups=billing, with a value of at most 512 characters and no spaces around the equals sign, not ${JSON.stringify(text.slice(0, 100))}`,
  )
}

function checkedNkey(key: string): string {
  if (decodePublicNkey(key) !== undefined) return key
  throw new UsageError(
    key.trimStart().startsWith('S')
      ? '--nkey was given a seed, which is secret; make a new key, because this one may now be in your shell history, and give its public key, which begins with U'
      : '--nkey is not a public user NKey, which has 56 characters, begins with U and ends in a checksum',
  )
}

async function readPassword(source: PasswordSource): Promise<string> {
  const password = source.input.isTTY ? await typedPassword(source) : await pipedPassword(source)
  const { min, max } = passwordLength
  if (password.length < min || password.length > max) {
    const problem = password === '' ? 'empty' : password.length < min ? 'too short' : 'too long'
    throw new UsageError(`the password is ${problem}; it needs ${min} to ${max} characters`)
  }
  if (/^[ -~]+$/.test(password)) return password
  throw new UsageError('the password must be one line of printable ASCII characters')
}

async function pipedPassword({ input }: PasswordSource): Promise<string> {
  let text = ''
  for await (const piece of input) {
    text += Buffer.from(piece).toString('latin1')
    if (text.length > passwordLength.max + '\r\n'.length) break
  }
  return text.replace(/\r?\n$/, '')
}

/** Asks twice, because the user cannot see a typing mistake. */
async function typedPassword({ input, output }: PasswordSource): Promise<string> {
  // With `terminal` and without an output, readline turns the terminal's echo off and prints nothing itself.
  const terminal = createInterface({ input, terminal: true, historySize: 0 })
  const lines = terminal[Symbol.asyncIterator]()
  const ask = async (prompt: string): Promise<string> => {
    output.write(prompt)
    const { done, value } = await lines.next()
    if (done) throw new InterruptedError('nothing was changed')
    output.write('\n')
    return value
  }
  try {
    const password = await ask('password: ')
    if ((await ask('the same password again: ')) === password) return password
    throw new UsageError('the two passwords differ')
  } finally {
    terminal.close()
  }
}
