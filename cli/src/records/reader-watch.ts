// Detects that the reader of standard output has exited while there is nothing to write, as in `quorate consume
// orders --follow | head -2`. It works only for pipes, and only on Linux. Linux reports a closed reader to a
// process that polls the pipe's write end, and Node.js can poll that end only through the handle of a TCP socket.
import { fstatSync, openSync } from 'node:fs'
import net from 'node:net'

interface Bindings {
  binding(name: 'tcp_wrap'): {
    readonly TCP: new (type: number) => { open(descriptor: number): number }
    readonly constants: { readonly SOCKET: number }
  }
}

/**
 * Calls `gone` when the reader of standard output closes the pipe, and returns a function that stops
 * watching. Where watching is impossible it does nothing, and the closed pipe is noticed at the next write.
 */
export function onReaderGone(gone: () => void): () => void {
  try {
    // Other operating systems report a closed pipe differently.
    if (process.platform !== 'linux' || !fstatSync(1).isFIFO()) return () => {}
    const { TCP, constants } = (process as unknown as Bindings).binding('tcp_wrap')
    const handle = new TCP(constants.SOCKET)
    // Open a second descriptor for the pipe, because Node.js already uses descriptor 1 for `process.stdout`.
    if (handle.open(openSync('/dev/fd/1', 'w')) !== 0) return () => {}
    const socket = new net.Socket({ handle, readable: true, writable: false } as object)
    socket.on('error', () => {})
    socket.on('close', gone)
    socket.resume()
    socket.unref()
    return () => {
      socket.off('close', gone)
      socket.destroy()
    }
  } catch {
    return () => {}
  }
}

/** Returns true if standard output is a pipe, as a shell makes it for `|`. */
export function isPiped(): boolean {
  return fstatSync(1).isFIFO()
}
