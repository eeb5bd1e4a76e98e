// Asks for a password or a token on a locked cluster, or offers to sign in with the issuer. The node answers with a
// cookie, so the page keeps no secret.
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { logIn } from '../api/session.ts'
import { signIn, signInError } from '../api/sign-in.ts'
import logo from '../logo.svg'
import { useStore } from '../store.ts'
import { Segments, TextField } from '../ui/fields.tsx'
import { errorText, Notice } from '../ui/states.tsx'

export function Login({ offersSignIn }: { offersSignIn: boolean }): VNode {
  const [kind, setKind] = useState<'password' | 'token'>('password')
  const [user, setUser] = useState('')
  const [secret, setSecret] = useState('')
  const [state, setState] = useState<{ isRunning?: true; error?: Error }>({})
  const submit = (event: Event): void => {
    event.preventDefault()
    setState({ isRunning: true })
    logIn(
      kind === 'token' ? { token: secret.trim() } : { user: user.trim(), password: secret },
    ).catch((error: Error) => setState({ error }))
  }
  return (
    <main class="centred">
      <form class="card login" onSubmit={submit}>
        <img src={logo} alt="" width="40" height="40" />
        <div>
          <h1>Log in to quorate</h1>
          <p class="muted">
            {offersSignIn
              ? "This cluster is locked. Sign in with your organization's account."
              : 'This cluster is locked. Use the credentials that its administrator gave you.'}
          </p>
        </div>
        {offersSignIn && <SignInButton />}
        <Segments<typeof kind>
          label="Log in with"
          value={kind}
          choices={[
            ['password', 'User and password'],
            ['token', 'Token'],
          ]}
          onInput={setKind}
        />
        {kind === 'password' && (
          <TextField label="User" autocomplete="username" value={user} onInput={setUser} />
        )}
        <TextField
          label={kind === 'token' ? 'Token' : 'Password'}
          type="password"
          autocomplete="current-password"
          value={secret}
          onInput={setSecret}
        />
        {state.error && <Notice tone="bad">{errorText(state.error)}</Notice>}
        <button
          type="submit"
          class={offersSignIn ? 'button' : 'button primary'}
          disabled={state.isRunning || secret === ''}
        >
          Log in
        </button>
      </form>
    </main>
  )
}

function SignInButton(): VNode {
  const error = useStore(signInError)
  const begin = (): void => {
    signInError.set(undefined)
    signIn().catch((failure: Error) => signInError.set(failure))
  }
  return (
    <>
      {error && <Notice tone="bad">{errorText(error)}</Notice>}
      <button type="button" class="button primary" onClick={begin}>
        Sign in
      </button>
      <p class="muted">Or use the credentials that an administrator gave you.</p>
    </>
  )
}
