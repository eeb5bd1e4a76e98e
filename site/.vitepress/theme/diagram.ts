// Draws a Mermaid diagram. The site serves Mermaid's prebuilt script itself, and only pages with a diagram load it.
import scriptUrl from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'
import { useData } from 'vitepress'
import { defineComponent, h, onMounted, ref, watch } from 'vue'

/** The script defines this global variable. */
declare const mermaid: {
  initialize(options: object): void
  render(id: string, source: string): Promise<{ svg: string }>
}

let loaded: Promise<unknown> | undefined
let drawnCount = 0

async function draw(source: string, isDark: boolean): Promise<string> {
  loaded ??= new Promise((onload, onerror) => {
    const script = document.createElement('script')
    document.head.append(Object.assign(script, { src: scriptUrl, onload, onerror }))
  })
  await loaded
  mermaid.initialize({ startOnLoad: false, theme: isDark ? 'dark' : 'neutral' })
  drawnCount += 1
  return (await mermaid.render(`diagram-${drawnCount}`, source)).svg
}

export const Diagram = defineComponent(
  (props: { source: string }) => {
    const { isDark } = useData()
    const svg = ref('')
    const update = async (): Promise<void> => {
      svg.value = await draw(decodeURIComponent(props.source), isDark.value)
    }
    onMounted(update)
    watch(isDark, update)
    return () => h('div', { class: 'diagram', innerHTML: svg.value })
  },
  { props: ['source'] },
)
