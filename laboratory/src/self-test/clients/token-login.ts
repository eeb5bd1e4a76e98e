// Logs in at one node with a token, as a standard NATS client would, and asks the node who it takes the client for.
import type { ByteLink, ByteNetwork } from '@quorate/client/testing'
import { userInfoSubject } from '@quorate/node/doors/nats/user-info'
import { emptyChunks, joinChunks, NatsParser, natsWriter } from '@quorate/protocol'

const parserLimits = { maxPayloadBytes: 64 * 1024, maxControlLineBytes: 64 * 1024 }

/**
 * Calls `done` when the connection has closed. It receives the name of the admitted user, '' if the node has admitted
 * the client without a login, or undefined if the node has admitted nobody or was not reached.
 *
 * No other connection may use `inbox`, because a node that is not locked sends its reply to every subscriber. With
 * `isTls`, the client waits for the node's INFO and starts TLS before it logs in.
 */
export function tryToken(
  network: ByteNetwork,
  address: string,
  token: string,
  inbox: string,
  done: (user: string | undefined) => void,
  isTls = false,
): void {
  let link: ByteLink | undefined
  let user: string | undefined
  let isGreeted = false
  const ignore = (): void => {}
  const logIn = (): void => {
    link?.write(natsWriter.connect({ verbose: false, auth_token: token }))
    link?.write(natsWriter.sub(inbox, undefined, '1'))
    link?.write(natsWriter.pub(userInfoSubject, inbox, undefined, emptyChunks))
  }
  const parser = new NatsParser(
    'client',
    {
      ...{ ok: ignore, error: ignore, ping: ignore, pong: ignore },
      info: () => {
        if (isTls && !isGreeted) link?.secure?.('unverified', logIn)
        isGreeted = true
      },
      msg: ({ payload }) => {
        user = JSON.parse(new TextDecoder().decode(joinChunks(payload))).data.user
        link?.destroy()
      },
      protocolError: (_kind, text) => {
        throw new Error(`a node wrote ${text}`)
      },
    },
    parserLimits,
  )
  const handlers = { data: (bytes: Uint8Array) => parser.push(bytes), closed: () => done(user) }
  network.connect(address, handlers, (opened) => {
    link = opened
    if (!isTls) logIn()
  })
}
