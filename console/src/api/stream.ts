// Follows a stream of server-sent events while the page is visible, and resumes it after a failure.
import { useEffect, useRef, useState } from 'preact/hooks'
import { useStore } from '../store.ts'
import { ApiError, type Arguments, login, type Reply, requestOf } from './client.ts'
import { isVisible } from './load.ts'

type StreamId = 'tailRecords' | 'streamChanges'

export interface StreamState {
  readonly isOpen: boolean
  /** The reason for which the node has ended the stream, until it is open again. */
  readonly error: Error | undefined
}

/** The pause before a broken stream is opened again. It doubles with each failure in a row. */
const reopenMs = { first: 200, longest: 5000 }
/** A node that cannot serve a stream yet opens it and ends it at once, so a stream counts as open only after this time. */
const openAfterMs = 100

/**
 * Calls `onReply` for each event, as long as `isWanted` is true. A stream that has broken resumes where it
 * stopped, and one that was not wanted for a while starts afresh.
 */
export function useStream<Id extends StreamId>(
  id: Id,
  given: Arguments<Id>,
  isWanted: boolean,
  onReply: (reply: Reply<Id>, isFirst: boolean) => void,
): StreamState {
  const [isOpen, setIsOpen] = useState(false)
  const [error, setError] = useState<Error>()
  const isActive = useStore(isVisible) && isWanted
  const key = requestOf(id, given).url
  const latest = useRef({ given, onReply })
  latest.current = { given, onReply }
  useEffect(() => {
    if (!isActive) return undefined
    let after: string | undefined
    let isFirst = true
    let isStopped = false
    let source: EventSource | undefined
    let timer: number | undefined
    let pauseMs = reopenMs.first
    // A browser gives up after an HTTP error and waits for seconds after others, so the stream is reopened here.
    const open = async (): Promise<void> => {
      await login.ready()
      if (isStopped) return
      source = new EventSource(
        requestOf(id, { ...latest.current.given, ...(after !== undefined && { after }) }).url,
      )
      source.onopen = () => {
        timer = setTimeout(() => {
          pauseMs = reopenMs.first
          setIsOpen(true)
          setError(undefined)
        }, openAfterMs)
      }
      source.addEventListener('failure', ({ data, lastEventId }) => {
        const { code, message } = JSON.parse(data).error
        after = lastEventId || after
        // A stream ends with the cookie that has opened it, although the browser may have a newer one by now.
        if (code !== 'QUORATE_AUTHENTICATION')
          setError(new ApiError(message, 400, undefined, false))
      })
      source.onmessage = ({ data, lastEventId }) => {
        latest.current.onReply(JSON.parse(data), isFirst)
        isFirst = false
        after = lastEventId
      }
      source.onerror = () => {
        source?.close()
        clearTimeout(timer)
        setIsOpen(false)
        timer = setTimeout(open, pauseMs)
        pauseMs = Math.min(2 * pauseMs, reopenMs.longest)
      }
    }
    void open()
    return () => {
      isStopped = true
      source?.close()
      clearTimeout(timer)
      setIsOpen(false)
    }
  }, [id, key, isActive])
  return { isOpen, error }
}
