// Starts the console. It is a single page that uses only the public HTTP API of the node that served it.
import 'uplot/dist/uPlot.min.css'
import './styles/base.css'
import './styles/layout.css'
import './styles/components.css'
import { render } from 'preact'
import { finishSignIn } from './api/sign-in.ts'
import { App } from './app/app.tsx'

void finishSignIn().then(() => render(<App />, document.getElementById('app')!))
