// The frame around every page: the navigation, the user, and the banner for a lost connection.
import type { VNode } from 'preact'
import { useEffect, useErrorBoundary, useRef, useState } from 'preact/hooks'
import { useClusterChanges } from '../api/changes.ts'
import { isConnected } from '../api/client.ts'
import { logOut, type Session } from '../api/session.ts'
import logo from '../logo.svg'
import { useStore } from '../store.ts'
import { visible } from '../text/user-text.ts'
import { Overlays } from '../ui/action.tsx'
import { Icon } from '../ui/icon.tsx'
import { address, href } from '../ui/location.ts'
import { Empty, errorText, Notice } from '../ui/states.tsx'
import { theme, toggleTheme } from '../ui/theme.ts'
import { sections, View } from './views.tsx'

export function Shell({ session }: { session: Session }): VNode {
  const { path } = useStore(address)
  const view = path.join('/')
  const [isMenuOpen, setIsMenuOpen] = useState(false)
  const main = useRef<HTMLElement>(null)
  const [error, clearError] = useErrorBoundary()
  const connected = useStore(isConnected)
  useClusterChanges(session.seesCluster)
  useEffect(() => {
    setIsMenuOpen(false)
    clearError()
    scrollTo(0, 0)
    // The focus moves to the new view unless it is still on a tab of the page.
    if (!main.current!.contains(document.activeElement))
      main.current!.focus({ preventScroll: true })
  }, [view])
  return (
    <div class="shell">
      <header class={`sidebar ${isMenuOpen ? 'open' : ''}`}>
        <div class="brand">
          <img src={logo} alt="" width="26" height="26" />
          quorate
          <button
            type="button"
            class="button quiet menu"
            aria-label="Menu"
            aria-expanded={isMenuOpen}
            onClick={() => setIsMenuOpen(!isMenuOpen)}
          >
            <Icon name="menu" />
          </button>
        </div>
        <nav aria-label="Main">
          {sections
            .filter(({ isShown }) => isShown?.(session) ?? true)
            .map(({ name, label, icon }) => (
              <a
                key={name}
                href={href([name])}
                aria-current={name === (path[0] ?? '') ? 'page' : undefined}
              >
                <Icon name={icon} />
                {label}
              </a>
            ))}
        </nav>
        <SidebarFoot session={session} />
      </header>
      <main ref={main} tabIndex={-1}>
        {!connected && (
          <div class="banner">
            <Notice tone="bad">
              The connection to the node is lost, so this page may be out of date. The console
              reconnects by itself.
            </Notice>
          </div>
        )}
        {error ? (
          <Empty icon="bad" title="The console could not show this page">
            <p>{errorText(error)}</p>
          </Empty>
        ) : (
          <View path={path} session={session} />
        )}
      </main>
      <Overlays />
    </div>
  )
}

function SidebarFoot({ session }: { session: Session }): VNode {
  const { user, role, subject, certificate, node, version } = session
  const other = useStore(theme) === 'dark' ? 'Light' : 'Dark'
  const [error, setError] = useState<Error>()
  return (
    <div class="sidebar-foot">
      <a href="api/v1/openapi.json">
        <Icon name="neutral" />
        OpenAPI document
      </a>
      <button type="button" onClick={toggleTheme}>
        <Icon name="theme" />
        {other} theme
      </button>
      {user !== undefined && !certificate && (
        <button type="button" onClick={() => logOut().catch(setError)}>
          <Icon name="logout" />
          Log out
        </button>
      )}
      {error && <Notice tone="bad">You are still logged in. {errorText(error)}</Notice>}
      <p class="muted">
        {user !== undefined && (
          <span>
            Logged in as {user}
            {role && ` (${role})`}
            {certificate && ' by a client certificate'}
            {!certificate && subject !== undefined && `, for ${visible(subject)}`}
          </span>
        )}
        {node !== undefined && (
          <span>
            Node {node}, version {version}
          </span>
        )}
      </p>
    </div>
  )
}
