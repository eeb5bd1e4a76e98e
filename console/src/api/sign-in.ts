// Takes the browser to the OpenID Connect issuer and back. The issuer returns to this page with a code in the query, which
// the node redeems. The page therefore never sees a token.
import { StateStore } from '../store.ts'
import { fetchJson } from './client.ts'

/** Says why the latest sign-in or its renewal has failed. */
export const signInError: StateStore<Error | undefined> = new StateStore<Error | undefined>(
  undefined,
)

const redirectUri = location.origin + location.pathname
/** The key under which the tab remembers its view while it is at the issuer. */
const viewKey = 'quorate-view'

/** Leaves the page for the issuer. */
export async function signIn(): Promise<void> {
  const { url } = await fetchJson<{ url: string }>('POST', 'api/sign-in', { redirectUri })
  try {
    sessionStorage.setItem(viewKey, location.hash)
  } catch {
    // The browser forbids storage, so the sign-in ends at the overview.
  }
  location.assign(url)
}

/** Completes the sign-in if the issuer has just sent the browser back, and returns to the view from which it began. */
export async function finishSignIn(): Promise<void> {
  const query = new URLSearchParams(location.search)
  const state = query.get('state')
  if (state === null) return
  // The code must not stay in the history, or in a link that is copied.
  history.replaceState(null, '', redirectUri + rememberedView())
  dispatchEvent(new HashChangeEvent('hashchange'))
  const [code, error, errorDescription] = ['code', 'error', 'error_description'].map(
    (name) => query.get(name) ?? undefined,
  )
  const body = { redirectUri, state, code, error, errorDescription }
  await fetchJson('POST', 'api/sign-in-finish', body).catch((failure: Error) =>
    signInError.set(failure),
  )
}

function rememberedView(): string {
  try {
    const view = sessionStorage.getItem(viewKey)
    sessionStorage.removeItem(viewKey)
    return view?.startsWith('#') ? view : ''
  } catch {
    return ''
  }
}
