// Shows the login form or the console, depending on the session.
import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { isConnected, loginRefusals } from '../api/client.ts'
import { useLoad } from '../api/load.ts'
import { loadSession, session } from '../api/session.ts'
import { useStore } from '../store.ts'
import { Await } from '../ui/states.tsx'
import { Login } from './login.tsx'
import { Shell } from './shell.tsx'

export function App(): VNode {
  const current = useStore(session)
  // A refused request means that the login has ended, or that the cluster has been locked.
  const loaded = useLoad(`${useStore(loginRefusals)}`, loadSession, 30_000)
  const connected = useStore(isConnected)
  useEffect(() => {
    document.documentElement.classList.toggle('disconnected', !connected)
  }, [connected])
  if (current === undefined) {
    return (
      <main class="centred">
        <Await loaded={loaded}>{() => null}</Await>
      </main>
    )
  }
  if (current.locked && current.user === undefined)
    return <Login offersSignIn={current.signIn === true} />
  return <Shell key={current.user} session={current} />
}
