import type { Grant, Verifier } from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'
import { tokenVerifier } from '../../src/access/verifiers.ts'
import { accessLevel, backlogLevel } from '../../src/limits/level.ts'
import { limits } from '../../src/limits/limits.ts'
import type { SetUser } from '../../src/metadata/commands.ts'
import { executeAccess } from '../../src/metadata/execute-access.ts'
import { initialMetadata } from '../../src/metadata/initial.ts'
import { bytesOf, MetadataBuilder, planOf, restored } from './metadata-builder.ts'

const produce = (on: string): Grant => ({ right: 'produce', on })
const grants = (count: number, prefix = 't') =>
  Array.from({ length: count }, (_, at) => produce(`${prefix}${at}`))
const nkey: Verifier = { kind: 'nkey', publicKey: `U${'A'.repeat(55)}` }

function password(saltDigit: string): Verifier {
  const keys = (digits: number) => ({
    storedKey: 'a'.repeat(digits),
    serverKey: 'b'.repeat(digits),
  })
  const salt = saltDigit.repeat(32)
  return { kind: 'password', generated: true, salt, sha256: keys(64), sha512: keys(128) }
}

class Users {
  readonly builder = new MetadataBuilder().raiseTo(accessLevel)
  readonly access = this.builder.machine.state.access

  command(name: string, more: Partial<SetUser>): SetUser {
    const unchanged = { create: false, grant: [], revoke: [], finishRotation: false }
    const requestId = this.builder.requestId()
    return { kind: 'set-user', requestId, seenIndex: 0, name, ...unchanged, ...more }
  }

  /** Returns the detail of the refusal, after checking that a refused command has changed nothing. */
  set(name: string, more: Partial<SetUser>): string | undefined {
    const before = this.access.fields()
    const { error } = this.builder.request(this.command(name, more)).reply!
    if (error !== undefined) expect(this.access.fields()).toEqual(before)
    return error && `${error.code} ${error.detail}`
  }

  add(name: string, more: Partial<SetUser> = {}): string | undefined {
    return this.set(name, { create: true, credential: tokenVerifier(name), ...more })
  }

  remove(name: string): string | undefined {
    const head = { requestId: this.builder.requestId(), seenIndex: 0 }
    return this.builder.request({ kind: 'remove-user', ...head, name }).reply!.error?.code
  }

  /** Adds users without a log, which is much faster, until one is refused. Returns that refusal. */
  fill(more: Partial<SetUser>): string {
    for (let index = 1; ; index += 1) {
      const credential = tokenVerifier(`${index}`)
      const command = this.command(`u${index}`, { create: true, credential, ...more })
      const { error } = executeAccess(this.access, command, { index, appendTimeMs: 0 }).reply
      if (error !== undefined) return error.detail
    }
  }
}

describe('a user', () => {
  test('is created once, needs a credential, and must exist to be changed or removed', () => {
    const users = new Users()
    expect(users.set('ada', { create: true })).toMatch('needs a credential')
    expect(users.set('ada', { role: 'admin' })).toBe('QUORATE_UNKNOWN_USER ada')
    expect(users.remove('ada')).toBe('QUORATE_UNKNOWN_USER')
    expect(users.add('ada', { role: 'admin' })).toBeUndefined()
    expect(users.add('ada')).toBe('QUORATE_USER_EXISTS ada')
    users.set('ada', { grant: [produce('a')] })
    expect(users.access.users.get('ada')?.role).toBe('admin')
    users.set('ada', { role: 'none' })
    expect(users.access.users.get('ada')).not.toHaveProperty('role')
    expect(() => users.add('$owner')).toThrow('name')
  })

  test('has each grant once, and a refused revoke names the grants that it has', () => {
    const users = new Users()
    users.add('ada', { grant: [produce('a'), produce('a'), produce('b')] })
    users.set('ada', { grant: [produce('b'), produce('c')], revoke: [produce('a')] })
    expect(users.access.users.get('ada')?.grants).toEqual([produce('b'), produce('c')])
    expect(users.set('ada', { revoke: [produce('b'), { right: 'consume', on: 'c' }] })).toMatch(
      'does not have the grant --consume c; it has --produce b, --produce c',
    )
    expect(users.set('ada', { grant: grants(98) })).toBeUndefined()
    expect(users.set('ada', { grant: [produce('z')] })).toMatch('101 grants, but the limit is 100')
    expect(users.set('ada', { revoke: [produce('z')] })).toMatch(/--produce t7 and 90 more$/)
  })

  test('stores a repeated grant with the fields in their new order, as released nodes do', () => {
    const users = new Users()
    users.add('ada', { grant: [produce('a'), produce('b')] })
    const reordered: Grant = { on: 'a', right: 'produce' }
    users.set('ada', { grant: [reordered] })
    expect(JSON.stringify(users.access.users.get('ada')?.grants)).toBe(
      JSON.stringify([reordered, produce('b')]),
    )
  })

  test('has two credentials during a rotation, and two passwords share their salt', () => {
    const users = new Users()
    const ids = () => users.access.users.get('ada')!.credentials.map(({ id }) => id)
    users.add('ada', { credential: password('1') })
    expect(users.set('ada', { finishRotation: true })).toMatch('no rotation to finish')
    expect(users.set('ada', { credential: password('2') })).toMatch('must use the salt')
    expect(users.set('ada', { credential: password('1') })).toBeUndefined()
    expect(users.set('ada', { credential: nkey })).toMatch('already has two credentials')
    const [older, newer] = ids()
    expect(newer).toBeGreaterThan(older!)
    users.set('ada', { finishRotation: true })
    expect(ids()).toEqual([newer])
    expect(users.set('ada', { cancelRotation: true })).toMatch('no rotation to cancel')
    users.set('ada', { credential: nkey })
    expect(users.set('ada', { cancelRotation: true })).toBeUndefined()
    expect(ids()).toEqual([newer])
    expect(users.access.ownerOf(nkey)).toBeUndefined()
  })

  test.each([tokenVerifier('shared'), nkey])('does not share its $kind', (credential) => {
    const users = new Users()
    users.add('ada', { credential })
    expect(users.add('bob', { credential })).toMatch('already belongs to user ada')
    expect(restored(users.builder.machine).state.access.ownerOf(credential)).toBe('ada')
    users.set('ada', { credential: tokenVerifier('other'), finishRotation: true })
    expect(users.add('bob', { credential })).toBeUndefined()
    users.remove('bob')
    expect(users.add('eve', { credential })).toBeUndefined()
  })
})

describe('the access table in the metadata', () => {
  test('applies a repeated proposal once', () => {
    const users = new Users()
    const command = users.command('ada', { create: true, credential: nkey })
    const { reply } = users.builder.request(command)
    users.remove('ada')
    expect(users.builder.request(command)).toMatchObject({ repeated: true, reply })
    expect(users.access.users.size).toBe(0)
  })

  test('survives a checkpoint byte for byte, and a copy of it never changes', () => {
    const users = new Users()
    expect(bytesOf(users.builder.machine)).not.toContain('access')
    users.add('bob', { credential: password('1'), role: 'monitor', grant: grants(2) })
    const copy = users.access.table()
    users.add('ada')
    expect([...copy.users.keys()]).toEqual(['bob'])
    const again = restored(users.builder.machine)
    expect(bytesOf(again)).toBe(bytesOf(users.builder.machine))
    expect(again.state.access.table()).toEqual(users.access.table())
    expect(again.state.access.sizeBytes).toBe(users.access.sizeBytes)
  })

  test('gets a higher index than the proposing node has seen, even if the log has lost entries', () => {
    const users = new Users()
    users.add('ada', { seenIndex: 500 })
    users.add('bob')
    expect(users.access.index).toBe(502)
  })

  test('stays locked if the log has lost the lock, but not after an unlock', () => {
    const users = new Users()
    users.add('ada', { seenIndex: 500, seenLocked: true })
    expect(users.access.locked).toBe(true)
    const head = { requestId: users.builder.requestId(), seenIndex: 600, seenLocked: true }
    users.builder.request({ kind: 'set-lock', ...head, locked: false })
    users.add('bob', { seenIndex: 600, seenLocked: true })
    expect(users.access.locked).toBe(false)
  })

  test('is bounded in users and in bytes, and a full one can still shrink', () => {
    expect(new Users().fill({})).toMatch('already has 10000 users')
    const users = new Users()
    const long = grants(100, 't'.repeat(200))
    expect(users.fill({ grant: long })).toMatch(`the limit is ${limits.accessBytesMax}`)
    expect(users.access.sizeBytes).toBeLessThanOrEqual(limits.accessBytesMax)
    expect(users.set('u1', { revoke: long })).toBeUndefined()
    expect(users.add('ada', { grant: long })).toBeUndefined()
  })

  test('begins locked if the cluster plan says so', () => {
    const machine = initialMetadata({ ...planOf(3), formatVersion: accessLevel, locked: true })
    expect(restored(machine).state.access.table()).toMatchObject({ index: 0, locked: true })
  })

  test('cannot change below its feature level', () => {
    const builder = new MetadataBuilder().raiseTo(backlogLevel)
    const lock = { kind: 'set-lock', requestId: 'n1/1', seenIndex: 0, locked: true } as const
    expect(() => builder.request(lock)).toThrow('needs feature level 6')
  })
})
