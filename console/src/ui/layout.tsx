// The building blocks of a page: its heading, tabs, cards, rows of figures and lists of properties.
import type { ComponentChildren, VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { visible } from '../text/user-text.ts'
import { Figure, type Tone } from './figures.tsx'
import { Icon } from './icon.tsx'

export interface NavigationLink {
  readonly label: string
  readonly href: string
}

interface PageProps {
  readonly title: string
  /** The pages above this one, from the top down. */
  readonly parents?: readonly NavigationLink[]
  readonly badge?: ComponentChildren
  readonly description?: ComponentChildren
  readonly actions?: ComponentChildren
  readonly children: ComponentChildren
}

export function Page({ title, parents, badge, description, actions, children }: PageProps): VNode {
  useEffect(() => {
    document.title = `${visible(title)} · quorate`
  }, [title])
  return (
    <>
      <div class="page-head">
        <div class="page-title">
          {parents && (
            <nav class="breadcrumbs" aria-label="Breadcrumbs">
              {parents.map(({ label, href }) => (
                <a key={href} href={href}>
                  {visible(label)}
                </a>
              ))}
            </nav>
          )}
          <div class="row">
            <h1>{visible(title)}</h1>
            {badge}
          </div>
          {description && <p class="muted">{description}</p>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </div>
      {children}
    </>
  )
}

export interface Tab extends NavigationLink {
  readonly isCurrent: boolean
  readonly count?: string | undefined
}

export function Tabs({ tabs }: { tabs: readonly Tab[] }): VNode {
  return (
    <nav class="tabs" aria-label="Sections">
      {tabs.map(({ label, href, isCurrent, count }) => (
        <a key={href} href={href} aria-current={isCurrent ? 'page' : undefined}>
          {label} {count !== undefined && <span class="tag">{count}</span>}
        </a>
      ))}
    </nav>
  )
}

interface CardProps {
  readonly title?: ComponentChildren
  readonly actions?: ComponentChildren
  readonly children: ComponentChildren
}

/** Frames a table or another block that brings its own padding. Put other content into an element of class `pad`. */
export function Card({ title, actions, children }: CardProps): VNode {
  return (
    <section class="card">
      {(title || actions) && (
        <div class="card-head">
          {title && <h2>{title}</h2>}
          {actions && <div class="row">{actions}</div>}
        </div>
      )}
      {children}
    </section>
  )
}

interface StatProps {
  readonly label: string
  readonly tone?: Tone | undefined
  readonly note?: ComponentChildren
  /** The count that is shown if there are no children. */
  readonly value?: number | undefined
  readonly children?: ComponentChildren
}

/** Shows one figure of a `<dl class="stats">`. */
export function Stat({ label, tone, note, value, children }: StatProps): VNode {
  return (
    <div class="stat">
      <dt>{label}</dt>
      <dd class={`stat-value ${tone ?? ''}`}>
        {children ?? <Figure value={value} />}
        {tone && <Icon name={tone} />}
      </dd>
      {note && <dd class="stat-note">{note}</dd>}
    </div>
  )
}

/** Lists names with their values. A row whose value is undefined or false is left out. */
export function Properties({ rows }: { rows: Readonly<Record<string, ComponentChildren>> }): VNode {
  return (
    <dl class="properties">
      {Object.entries(rows)
        .filter(([, value]) => value !== undefined && value !== false)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  )
}
