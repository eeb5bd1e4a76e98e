import { Simulation } from '@quorate/actors/testing'
import { isWebToken, type TokenResult } from '@quorate/node/access/external-identity'
import type { Certificate } from '@quorate/node/mesh/network'
import { expect, test } from 'vitest'
import { expiryOf, SimulatedIssuer } from '../../src/simulator/devices/simulated-issuer.ts'
import {
  clientSide,
  SimulatedTls,
  simulatedCertificate,
  simulatedClientCertificate,
  verifyingCertificate,
} from '../../src/simulator/devices/simulated-tls.ts'

test('during an outage of the simulated issuer, a node checks only tokens whose key it has', () => {
  const simulation = new Simulation('issuer')
  const issuer = new SimulatedIssuer(simulation)
  const verifier = issuer.verifier(simulation.host('n1'))
  const check = (token: string): TokenResult | undefined => {
    let result: TokenResult | undefined
    verifier.verify(token, 'c1', (given) => {
      result = given
    })
    simulation.runUntil(simulation.nowMs + 10)
    return result
  }
  const token = issuer.issue({ sub: 'shop', groups: ['a'] }, 1_500)
  expect(isWebToken(token)).toBe(true)
  expect(expiryOf(token)).toBe(issuer.wallMs + 2_000)
  const verified = { subject: 'shop', expiresMs: expiryOf(token), claims: { groups: ['a'] } }
  expect(check(token)).toMatchObject(verified)
  expect(check(`${token}0`)).toHaveProperty('refused')
  issuer.isDown = true
  issuer.rotateKey()
  expect(check(token)).toMatchObject(verified)
  expect(check(issuer.issue({ sub: 'shop' }, 1_000))).toBe('unchecked')
})

test('simulated TLS shows a client certificate only to a node that asks for one', () => {
  const presented = (certificate: Certificate): unknown => {
    const toNode: number[] = []
    const cert = simulatedClientCertificate({ subjects: ['CN=Müller'] })
    const client = new SimulatedTls(clientSide({ cert }), 1, (bytes) => toNode.push(...bytes))
    const side = { certificate, received: new Uint8Array() }
    const node = new SimulatedTls(side, 2, (bytes) => client.push(bytes))
    for (const byte of toNode) {
      const result = node.push(Uint8Array.of(byte))
      if (result !== undefined) return result === 'failed' || result.session.clientCertificate
    }
    return 'incomplete'
  }
  expect(presented(verifyingCertificate)).toEqual({
    uris: [],
    dnsNames: [],
    subjects: ['CN=Müller'],
  })
  expect(presented(simulatedCertificate)).toBeUndefined()
})
