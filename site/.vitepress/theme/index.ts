// VitePress's default theme with the system's fonts, the console's colour, and diagrams.
import type { Theme } from 'vitepress'
import defaultTheme from 'vitepress/theme-without-fonts'
import { Diagram } from './diagram.ts'
import './style.css'

export default {
  extends: defaultTheme,
  enhanceApp({ app }) {
    app.component('Diagram', Diagram)
  },
} satisfies Theme
