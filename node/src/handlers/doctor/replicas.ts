// The rule of doctor for a topic with two replicas. A quorum of two is both of them, so such a topic survives no
// failure, and is affected by twice as many nodes as a topic with one replica.

import type { Finding } from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'
import { wantedReplicas } from '../../metadata/state.ts'
import { command, inline } from './commands.ts'
import type { Facts } from './facts.ts'
import { finding } from './verdicts.ts'

export function twoReplicas({ topic, hasThreeNodes }: Facts): Finding | undefined {
  // The cluster itself gives `$kafka` its third replica.
  if (wantedReplicas(topic) !== 2 || topic.name === kafkaTopicName) return undefined
  const alter = inline(command('topic alter', topic.name, { '--replicas': 3 }))
  return finding('two-replicas', {
    cause: `${topic.name} has 2 replicas, so a partition stops as soon as either of its nodes is down`,
    advice: `${hasThreeNodes ? '' : 'add a third node, and then '}run ${alter}; three replicas survive the failure of one node`,
    look: command('topic describe', topic.name),
  })
}
