// Reads certificates in PEM format, for nodes, commands and clients alike. The files come from many tools, so this
// accepts blocks in any order and layout, and reports every block that it cannot read. No message quotes a file's
// content, which may be a private key.

export interface PemBlock {
  /** The words after BEGIN, such as `CERTIFICATE`. */
  readonly label: string
  readonly body: string
}

/** A part of a file that cannot be used. */
export interface PemProblem {
  /** Continues a sentence that begins with the file's name, such as `is incomplete: …`. */
  readonly why: string
  /** True if a block was cut off or changed. False if the part may be something other than a certificate. */
  readonly isDamage: boolean
}

/** A decoded certificate, such as an `X509Certificate` of node:crypto. Its string is its PEM block. */
interface Decoded {
  readonly raw: Uint8Array
}

export interface PemContent<Certificate> {
  readonly blocks: readonly PemBlock[]
  readonly certificates: readonly Certificate[]
  /** The same certificates as PEM blocks that TLS libraries can read. They keep OpenSSL's trust settings. */
  readonly anchors: readonly string[]
  /** Invariant: it is not empty if `blocks` is. */
  readonly problems: readonly PemProblem[]
}

/** `decoder` is the class `X509Certificate`, which this package cannot import because it also runs in browsers. */
export function readPem<Certificate extends Decoded>(
  content: string | Uint8Array,
  decoder: new (der: Uint8Array) => Certificate,
): PemContent<Certificate> {
  const { blocks, problems } = splitPem(content)
  const certificates: Certificate[] = []
  const anchors: string[] = []
  for (const [index, { label, body }] of blocks.filter(isCertificateBlock).entries()) {
    const der = Buffer.from(body, 'base64')
    try {
      const certificate = new decoder(der)
      // These settings follow the certificate, and may forbid its use for TLS.
      const hasSettings = label.startsWith('TRUSTED') && der.length > certificate.raw.length
      certificates.push(certificate)
      anchors.push(hasSettings ? pemText(label, der) : String(certificate))
    } catch {
      const why = `is damaged: certificate number ${index + 1} cannot be decoded`
      problems.push({ why, isDamage: true })
    }
  }
  return { blocks, certificates, anchors, problems }
}

/** Returns the complete blocks of a file, without decoding them. Text between them is ignored. */
export function splitPem(content: string | Uint8Array): {
  blocks: PemBlock[]
  problems: PemProblem[]
} {
  const latin1 = typeof content === 'string' ? content : Buffer.from(content).toString('latin1')
  // Dropping the zero bytes turns UTF-16, which Windows PowerShell writes, into ASCII.
  const text = latin1.replaceAll('\0', '')
  const [before = '', ...parts] = text.split('-----BEGIN ')
  const blocks: PemBlock[] = []
  const problems: PemProblem[] = []
  const between = [before]
  for (const part of parts) {
    const [whole = '', label, body] =
      /^([A-Z0-9 ]{1,40})-----(.*?)-----END \1-----/s.exec(part) ?? []
    if (label === undefined || body === undefined) {
      problems.push({ why: 'is incomplete: a BEGIN line has no matching END line', isDamage: true })
      continue
    }
    // A value that was copied out of JSON has its line breaks written as escapes.
    blocks.push({ label, body: body.replace(/\\[rn]/g, '') })
    between.push(part.slice(whole.length))
  }
  if (parts.length === 0) problems.push({ why: whyNotPem(text), isDamage: true })
  else if (between.some((each) => /\b(?:BEGIN|END) [A-Z0-9 ]{0,8}CERTIFICATE\b/.test(each))) {
    const why = 'has a certificate whose first line is not -----BEGIN CERTIFICATE-----'
    problems.push({ why, isDamage: false })
  }
  if (blocks.some(({ label }) => /^(?:PKCS7|CMS)$/.test(label))) {
    const why = 'has a PKCS#7 bundle; convert it with openssl pkcs7 -print_certs'
    problems.push({ why, isDamage: false })
  }
  return { blocks, problems }
}

/** Says why a file has no usable certificate, in words that follow the file's name. */
export function whyNoCertificate({
  blocks,
  problems,
}: ReturnType<typeof splitPem> | PemContent<unknown>): string {
  return problems[0]?.why ?? `holds no certificate, only ${pemLabels(blocks)}`
}

export function isCertificateBlock({ label }: PemBlock): boolean {
  return /^(?:X509 |TRUSTED )?CERTIFICATE$/.test(label)
}

/** Lists the first few kinds of blocks, for a message. */
export function pemLabels(blocks: readonly PemBlock[]): string {
  return [...new Set(blocks.map(({ label }) => label))].slice(0, 3).join(' and ')
}

export function pemText(label: string, der: Uint8Array): string {
  const lines = Buffer.from(der)
    .toString('base64')
    .replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`
}

function whyNotPem(text: string): string {
  if (text.trim() === '') return 'is empty'
  if (text.startsWith('0') && /[^\s -~]/.test(text))
    return 'is binary (DER or PKCS#12), not PEM; convert it with openssl x509, openssl pkey or openssl pkcs12'
  if (text.trimStart().startsWith('LS0tLS1CRUdJTi'))
    return 'is PEM that was encoded in base64 once more; decode it with base64 -d'
  return 'is not PEM: it has no line that starts with -----BEGIN'
}
