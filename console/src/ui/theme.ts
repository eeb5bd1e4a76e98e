// Switches between the light and the dark theme. The system's setting applies until the user chooses one.
import { StateStore } from '../store.ts'

type Theme = 'light' | 'dark'

const storageKey = 'quorate-theme'
const systemIsDark = matchMedia('(prefers-color-scheme: dark)')

function preferred(): Theme {
  try {
    const chosen = localStorage.getItem(storageKey)
    if (chosen === 'light' || chosen === 'dark') return chosen
  } catch {
    // The browser forbids storage.
  }
  return systemIsDark.matches ? 'dark' : 'light'
}

export const theme: StateStore<Theme> = new StateStore(preferred())

function apply(next: Theme): void {
  document.documentElement.style.colorScheme = next
  theme.set(next)
}

apply(theme.value)
systemIsDark.addEventListener('change', () => apply(preferred()))

export function toggleTheme(): void {
  apply(theme.value === 'dark' ? 'light' : 'dark')
  try {
    localStorage.setItem(storageKey, theme.value)
  } catch {
    // The choice then lasts until the page is closed.
  }
}
