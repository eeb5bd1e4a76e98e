// `quorate dev` on the data of an earlier run, with a node that hangs from its first moment
// (freeze-node.ts). SIGUSR2 says that the time is over in which all nodes should be ready.
// Arguments: the data, the folder of that node, and the file that is to hold its process id.
import { runDev } from '../../src/dev/dev.ts'

const [data = '', frozenData, frozenPid] = process.argv.slice(2)
const preload = new URL('freeze-node.ts', import.meta.url)
Object.assign(process.env, { NODE_OPTIONS: `--import=${preload}`, frozenData, frozenPid })
const late = new AbortController()
process.on('SIGUSR2', () => late.abort())
await runDev({ data, port: '0', httpPort: '0' }, late.signal)
process.exit()
