// Decodes NKeys, the Ed25519 keys of NATS. An NKey is the Base32 form of a prefix that gives its type, 32 key
// bytes and a CRC-16.

const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'
/** The prefixes that make the text of a public user key begin with U, and that of a user seed with SU. */
const publicPrefix = [0xa0]
const seedPrefix = [0x95, 0x00]
const keyBytes = 32

/** Returns the Ed25519 public key of a user NKey, or undefined if the text is not one. */
export function decodePublicNkey(text: string): Uint8Array | undefined {
  return decode(text, publicPrefix)
}

/** Returns the Ed25519 private key of a user seed, or undefined if the text is not one. */
export function decodeNkeySeed(text: string): Uint8Array | undefined {
  return decode(text, seedPrefix)
}

export function encodePublicNkey(key: Uint8Array): string {
  return encode(publicPrefix, key)
}

function encode(prefix: readonly number[], key: Uint8Array): string {
  const bytes = [...prefix, ...key]
  const crc = crc16(bytes)
  const bits = [...bytes, crc & 0xff, crc >> 8].map((byte) => byte.toString(2).padStart(8, '0'))
  return bits
    .join('')
    .replace(/.{1,5}/g, (group) => alphabet[Number.parseInt(group.padEnd(5, '0'), 2)]!)
}

function decode(text: string, prefix: readonly number[]): Uint8Array | undefined {
  if (!/^[A-Z2-7]{56,58}$/.test(text)) return undefined
  const bits = text.replace(/./g, (letter) => alphabet.indexOf(letter).toString(2).padStart(5, '0'))
  const bytes = bits.match(/.{8}/g)!.map((byte) => Number.parseInt(byte, 2))
  const key = Uint8Array.from(bytes.slice(prefix.length, prefix.length + keyBytes))
  // Encoding the key again checks the prefix, the length and the CRC at once.
  return encode(prefix, key) === text ? key : undefined
}

/** Computes CRC-16/XMODEM. */
function crc16(bytes: readonly number[]): number {
  let crc = 0
  for (const byte of bytes) {
    crc ^= byte << 8
    for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff
  }
  return crc
}
