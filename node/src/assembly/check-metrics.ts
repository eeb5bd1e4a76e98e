// What a node shows at /metrics of asking back: of the partitions that it leads, so a sum over the nodes is
// that of the cluster. Names are part of docs/reference/observability.md.
import type { Metrics } from '../observe/metrics.ts'
import type { NodeChecks } from '../partition/checks/node-checks.ts'

export function registerCheckMetrics(metrics: Metrics, { led, members }: NodeChecks): void {
  const { counts } = members
  metrics.gauge('quorate_half_messages_unanswered', 'Half messages that wait for a person.', () =>
    [...led.values()].reduce((sum, { unanswered }) => sum + unanswered, 0),
  )
  metrics.counterRead('quorate_half_message_checks_total', 'Checks sent.', () => counts.sent)
  metrics.counterRead(
    'quorate_half_messages_answered_total',
    'Half messages that a check decided, by decision.',
    () =>
      (['commit', 'rollback'] as const).map((decision) => ({
        value: counts[decision],
        labels: { decision },
      })),
  )
  metrics.gauge(
    'quorate_producer_group_members',
    'Members of producer groups that poll this node.',
    () => members.size,
  )
}
