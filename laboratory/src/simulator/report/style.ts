// The style sheet of a report. It has the colours of the console, and follows the reader's choice of a
// light or a dark theme.

export const styleSheet: string = `
:root {
  color-scheme: light dark;
  --background: #f7f8fa; --surface: #fff; --text: #1a1f29; --muted: #5b6575; --border: #e1e5eb;
  --accent: #4f46e5; --accent-soft: #e6e5fc; --good: #15803d; --good-bar: #4aa872;
  --bad: #c22424; --bad-soft: #fdecec; --warn: #a85a06; --warn-soft: #fdf1d7; --warn-line: #f0cd87;
}
@media (prefers-color-scheme: dark) {
  :root {
    --background: #0f1218; --surface: #171b23; --text: #e6e9ef; --muted: #98a2b3; --border: #2a303c;
    --accent: #8b93ff; --accent-soft: #282c52; --good: #5ad28a; --good-bar: #3c9d66;
    --bad: #ff8585; --bad-soft: #3a1f24; --warn: #f2b650; --warn-soft: #352a15; --warn-line: #69501e;
  }
}
* { box-sizing: border-box; }
body {
  margin: 0; background: var(--background); color: var(--text);
  font: 14px/1.5 system-ui, sans-serif; font-variant-numeric: tabular-nums;
}
main { max-width: 1240px; margin: 0 auto; padding: 28px 24px 48px; overflow-wrap: anywhere; }
h1 { margin: 2px 0 4px; font-size: 24px; line-height: 1.25; }
h2 { margin: 0; font-size: 16px; }
h3 { margin: 14px 0 4px; font-size: 14px; }
p { margin: 4px 0 0; }
.brand, .muted, dt, th, .name span { color: var(--muted); }
.brand b { color: var(--accent); }
section, .tiles div { background: var(--surface); border: 1px solid var(--border); border-radius: 10px; }
section { margin-top: 16px; padding: 16px 20px; }
.passed { border-left: 4px solid var(--good); }
.passed h2 { color: var(--good); }
.violated { border-left: 4px solid var(--bad); }
.violated h2 { color: var(--bad); }
pre {
  margin: 8px 0; padding: 10px 12px; border: 1px solid var(--border); border-radius: 6px;
  background: var(--background); font: 13px/1.5 ui-monospace, monospace; white-space: pre-wrap;
}
.violated pre { background: var(--bad-soft); border-color: transparent; }
pre.command { user-select: all; }
ul { margin: 0; padding: 0; list-style: none; }
.moments li { display: flex; gap: 12px; }
.moments .muted { flex: none; min-width: 64px; text-align: right; }
dl, dd { margin: 0; }
.tiles { display: grid; grid-template-columns: repeat(auto-fit, minmax(140px, 1fr)); gap: 12px; margin-top: 16px; }
.tiles div { padding: 10px 14px; }
.tiles dt { font-size: 13px; }
.tiles dd { font-size: 20px; font-weight: 600; }
.facts { display: grid; grid-template-columns: fit-content(40%) 1fr; gap: 4px 24px; margin-top: 8px; }
summary { cursor: pointer; margin-top: 8px; color: var(--accent); }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px; }
.scrolls { overflow-x: auto; }
table { width: 100%; margin-top: 8px; border-collapse: collapse; font-size: 13px; }
th, td { padding: 5px 16px 5px 0; border-bottom: 1px solid var(--border); text-align: left; vertical-align: top; white-space: nowrap; }
th { font-weight: 500; }
tbody th { color: var(--text); }
tbody tr:last-child > * { border-bottom: 0; }
.number { text-align: right; }
.events td:last-child { width: 100%; min-width: 220px; white-space: normal; }
.events .marked { background: var(--bad-soft); }
.legend { display: flex; flex-wrap: wrap; gap: 4px 18px; margin-top: 10px; font-size: 13px; }
.icon, .swatch { width: 16px; height: 16px; margin-right: 5px; vertical-align: -3px; overflow: visible; }
.swatch { width: 26px; }
.patterns { position: absolute; width: 0; height: 0; }
.chart { margin: 8px 0; }
.lane { display: grid; grid-template-columns: 130px minmax(0, 1fr); padding-right: 14px; border-bottom: 1px solid var(--border); }
.lane > svg { display: block; width: 100%; min-height: 100%; overflow: visible; }
.name { padding: 5px 14px 4px 0; font-size: 13px; }
.name span { font-size: 12px; white-space: nowrap; }
.at { overflow: visible; }
text { fill: var(--text); font-size: 11px; }
.tick { fill: var(--muted); text-anchor: middle; }
.flag { fill: var(--bad); font-size: 12px; font-weight: 600; }
.label-note { fill: var(--muted); }
.label-fault, .label-crash, .label-stop { font-weight: 600; }
.grid { stroke: var(--border); }
.plotted { fill: none; stroke: var(--accent); stroke-width: 1.25; stroke-linejoin: round; vector-effect: non-scaling-stroke; }
.usage .name span { display: block; }
.shaded { fill: var(--muted); opacity: .1; }
.found { stroke: var(--bad); stroke-width: 2; stroke-dasharray: 5 3; }
.leader, .span-leader { fill: var(--accent-soft); stroke: var(--accent); stroke-width: .75; }
.span-fault { fill: url(#stripes); stroke: var(--warn); stroke-width: .75; }
.span-crash { fill: url(#dots); stroke: var(--bad); stroke-width: .75; }
.span-stop { fill: var(--background); stroke: var(--muted); stroke-dasharray: 3 2; }
#stripes rect { fill: var(--warn-soft); }
#stripes path { stroke: var(--warn-line); stroke-width: 2; }
#dots rect { fill: var(--bad-soft); }
#dots circle { fill: var(--bad); opacity: .45; }
.fault, .warning { fill: var(--warn); }
.crash { stroke: var(--bad); stroke-width: 2.5; stroke-linecap: round; }
.stop, .note { fill: var(--muted); }
.acknowledged { fill: var(--good-bar); }
.consumed { fill: transparent; stroke: var(--muted); stroke-width: .75; }
.failed, .violation { fill: var(--bad); }
.unknown { fill: var(--surface); stroke: var(--warn); stroke-width: 1.5; }
@media (max-width: 1110px) {
  .wide { display: none; }
}
@media (max-width: 600px) {
  main { padding: 16px 10px 32px; }
  h1 { font-size: 20px; }
  section { padding: 12px; }
  .tiles { gap: 8px; }
  .lane { display: block; padding: 0 10px 0 6px; }
  .lane > svg { min-height: 0; }
  .name { margin-left: -6px; padding-bottom: 0; }
  .tiles { grid-template-columns: 1fr 1fr; }
  .tiles div { padding: 8px 12px; }
  .tiles div:first-child { grid-column: 1 / -1; }
  .tiles dt { font-size: 12px; }
  .events tr { display: grid; grid-template-columns: 76px 68px 1fr 88px; padding: 5px 0; border-bottom: 1px solid var(--border); }
  .events th, .events td { padding: 0 8px 0 0; border: 0; text-align: left; white-space: normal; }
  .events tr > :last-child { grid-column: 1 / -1; }
}
`
