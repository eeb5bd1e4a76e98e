// Draws the console's icons. Each is one stroked path on a grid of 24 by 24. An icon always accompanies a text or a
// label, so screen readers skip it.
import type { VNode } from 'preact'

const circle = 'M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18z'

const paths = {
  overview: 'M3 12h4l3-7 4 14 3-7h4',
  cluster: 'M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01',
  connections: 'M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4',
  topics: 'm12 3 9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5',
  groups: 'M3 12h6M9 12c4 0 3-7 7-7h5M9 12h12M9 12c4 0 3 7 7 7h5',
  inbox: 'M3 13l3-8h12l3 8v6H3zM3 13h5l1 3h6l1-3h5',
  clock: `${circle}M12 7v5l3 2`,
  calendar: 'M4 5h16v15H4zM4 10h16M8 3v4M16 3v4',
  transactions: 'M4 8h15m-4-4 4 4-4 4M20 16H5m4-4-4 4 4 4',
  users: 'M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8zM4 20c1-4 4-5 8-5s7 1 8 5',
  playground: 'M9 3h6M10 3v6l-5 10a1.4 1.4 0 0 0 1.3 2h11.4a1.4 1.4 0 0 0 1.3-2L14 9V3M7.5 15h9',
  good: `${circle}m-4 9 3 3 5-6`,
  warning: 'M12 4 2.5 20h19zM12 10v4M12 17h.01',
  bad: `${circle}M9 9l6 6M15 9l-6 6`,
  neutral: `${circle}M12 11v5M12 8h.01`,
  leader: 'm12 3 2.7 5.8 6.3.8-4.6 4.3 1.2 6.3-5.6-3.1-5.6 3.1 1.2-6.3L3 9.6l6.3-.8z',
  lock: 'M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3',
  copy: 'M9 9h11v11H9zM5 15H4V4h11v1',
  check: 'm5 12 5 5 9-10',
  plus: 'M12 5v14M5 12h14',
  search: 'M11 4a7 7 0 1 0 0 14 7 7 0 0 0 0-14zm5 12 5 5',
  play: 'M7 4v16l13-8z',
  pause: 'M8 5v14M16 5v14',
  send: 'M21 3 3 10l8 3 3 8zM21 3 11 13',
  download: 'M12 4v11m-5-5 5 5 5-5M4 20h16',
  theme: 'M20 14A8.5 8.5 0 1 1 10 4a7 7 0 0 0 10 10z',
  logout: 'M10 4H4v16h6M9 12h12m-4-4 4 4-4 4',
  menu: 'M4 6h16M4 12h16M4 18h16',
}

export type IconName = keyof typeof paths

export function Icon({ name }: { name: IconName }): VNode {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  )
}
