// The network as a released node sees it: it neither offers the channels of INFO nor knows that others
// do. The field gets another name of the same length on its way in and out.
import { type Chunks, joinChunks } from '@quorate/protocol'
import { channelsField } from '../../src/mesh/handshake.ts'
import type { LinkHandlers, Network, NetworkLink } from '../../src/mesh/network.ts'

const unknownField = channelsField.replace('quorate', 'another')

function withoutField(bytes: Uint8Array): Uint8Array {
  if (bytes[0] !== 'I'.charCodeAt(0)) return bytes
  const text = Buffer.from(bytes).toString('latin1').replace(channelsField, unknownField)
  return Uint8Array.from(Buffer.from(text, 'latin1'))
}

/** The first line comes whole, however the network cuts it. */
function firstLineWhole(pass: (bytes: Uint8Array) => void): (chunk: Uint8Array) => void {
  let greeted = false
  let waiting: Uint8Array = new Uint8Array(0)
  return (chunk) => {
    if (greeted) {
      pass(chunk)
      return
    }
    waiting = Uint8Array.from([...waiting, ...chunk])
    greeted = waiting.includes('\n'.charCodeAt(0))
    if (greeted) pass(withoutField(waiting))
  }
}

function silentLink(link: NetworkLink): NetworkLink {
  return {
    peer: link.peer,
    get backlogBytes() {
      return link.backlogBytes
    },
    write: (bytes: Chunks | Uint8Array) =>
      link.write(withoutField(bytes instanceof Uint8Array ? bytes : joinChunks(bytes))),
    pause: () => link.pause(),
    resume: () => link.resume(),
    end: () => link.end(),
    destroy: () => link.destroy(),
  }
}

export function releasedNetwork(network: Network): Network {
  return {
    listen: (address, accept, done) =>
      network.listen(address, (link) => accept(silentLink(link)), done),
    connect: (address, handlers, open, options) => {
      const unknowing: LinkHandlers = {
        data: firstLineWhole((chunk) => handlers.data(chunk)),
        closed: (error) => handlers.closed(error),
        ...(handlers.drained === undefined ? {} : { drained: () => handlers.drained?.() }),
      }
      network.connect(address, unknowing, open, options)
    },
  }
}
