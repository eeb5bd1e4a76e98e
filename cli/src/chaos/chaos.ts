// Defines `quorate chaos` and its subcommands. Each subcommand has its own file, which is imported only when
// it runs. Those files load the large laboratory library, which help and shell completion do not need.
import { planKindTable } from '@quorate/laboratory/self-test/draw/plan-kinds'
import { traceKinds } from '@quorate/laboratory/self-test/trace/trace-kinds'
import { Option } from 'commander'
import type { CliCommand } from '../common/command.ts'

const kindsOfLines = traceKinds.join(', ')
const pageHelp = 'write a timeline of the run to this HTML file, whose name must end in .html'

export function define(chaos: CliCommand): void {
  chaos
    .description('test quorate itself: inject faults into a test cluster and check its guarantees')
    .example('quorate chaos sim --minutes 10')
  addSimulations(chaos)
  chaos
    .command('run')
    .description(
      'run real node processes on this machine under load and faults; exits with 1 if a guarantee is violated',
    )
    .option('--nodes <count>', 'number of nodes: 3 or 5', '3')
    .option('--minutes <count>', 'how long the load and the faults last', '10')
    .option('--rate <count>', 'records to send per second', '1000')
    .option(
      '--faults <words>',
      'the faults to choose from, separated by commas: kill, pause, partition, link, disk-full, damage',
      'kill,pause,partition,link,disk-full,damage',
    )
    .option(
      '--nats-server <program>',
      'run the cluster over three NATS servers, which are started from this program and get faults too',
    )
    .addOption(
      new Option(
        '--soak',
        'run a soak test, which adds logins, Kafka clients, transactions, timers, compaction, retention and backups, and fails if resource usage grows; needs kcat; changes the defaults to 120 minutes and 200 records per second',
      ).implies({ minutes: '120', rate: '200' }),
    )
    .option('--seed <seed>', 'seed for the random choice of faults', '1')
    .option(
      '--plan <file>',
      'take the faults, nodes and duration from this fault plan instead of generating them',
    )
    .option(
      '--history <file>',
      'write the history of client operations to this file (default: written only after a violation)',
    )
    .option('--report <file>', pageHelp)
    .option('--keep', 'keep the data and logs of the nodes after the run')
    .outputOption(['table', 'json'])
    .example('quorate chaos run --minutes 2 --rate 500 --faults kill,partition')
    .action(async (options) => (await import('./run.ts')).runChaos(options))
  chaos
    .command('check <history>')
    .description(
      'check a recorded history of client operations; exits with 1 if a guarantee was violated',
    )
    .outputOption(['table', 'json'])
    .example('quorate chaos check history.jsonl')
    .action(async (file, options) => (await import('./check.ts')).runCheck(file, options))
}

function addSimulations(chaos: CliCommand): void {
  kind(chaos.command('sim'))
    .description(
      'run random fault plans on simulated clusters, using all cores; exits with 1 if a guarantee is violated',
    )
    .option(
      '--seeds <count>',
      'number of plans to run, one per seed (default: 100, or as many as fit into --minutes)',
    )
    .option('--minutes <count>', 'start no new plan after this many minutes')
    .option(
      '--first-seed <seed>',
      'seed of the first plan (default: 1, or the seed after the last one in --report)',
    )
    .option('--workers <count>', 'number of worker processes (default: one per core)')
    .option(
      '--report <file>',
      'FILE.html: write a timeline of the first failing plan, or else of the last plan. Any other file: append the results as one line, and start after its last seed',
    )
    .option('--keep-going', 'do not stop at the first violation')
    .outputOption(['table', 'json'])
    .example('quorate chaos sim --kind sim-storage --seeds 1000')
    .action(async (options) => (await import('./sim.ts')).runSim(options))
  kind(chaos.command('replay <plan>'))
    .description('run one fault plan in the simulator, given its seed or its file')
    .option('--trace', 'print one line for each event')
    .option(
      '--only <kinds>',
      `with --trace: only these kinds of events, separated by commas: ${kindsOfLines}`,
    )
    .option('--node <node>', 'with --trace: only events of this node or client')
    .option('--from <ms>', 'with --trace: only events from this simulated time on')
    .option('--to <ms>', 'with --trace: only events up to this simulated time')
    .option(
      '--history <file>',
      'write the history of client operations to this file, for chaos check',
    )
    .option('--report <file>', pageHelp)
    .outputOption(['table', 'json'])
    .example('quorate chaos replay 42 --kind sim-storage')
    .action(async (plan, options) => (await import('./replay.ts')).runReplay(plan, options))
  kind(chaos.command('shrink <plan>'))
    .description('reduce a failing fault plan to a smaller one that still fails, and print it')
    .option(
      '--minutes <count>',
      'stop after this many minutes, with the smallest plan found so far',
      '10',
    )
    .option('--out <file>', 'write the plan to this file instead of printing it')
    .example('quorate chaos shrink failing-plan-sim-42.json --out smaller.json')
    .action(async (plan, options) => (await import('./shrink.ts')).runShrink(plan, options))
  chaos
    .command('report <file>')
    .description('summarise the lines of results that chaos sim --report has appended to a file')
    .option(
      '--verify <count>',
      'rerun this many of its seeds; exits with 1 if a hash differs from the recorded one',
    )
    .outputOption(['table', 'json'])
    .example('quorate chaos report simulation.jsonl --verify 5')
    .action(async (file, options) => (await import('./report.ts')).runReport(file, options))
}

/** Adds `--kind` to a command that generates fault plans from seeds. */
function kind(command: CliCommand): CliCommand {
  const kinds = Object.entries(planKindTable).map(([name, meaning]) => `${name}: ${meaning}`)
  return command.option(
    '--kind <kind>',
    `the kind of plan that a seed generates. ${kinds.join('; ')}`,
    'sim',
  )
}
