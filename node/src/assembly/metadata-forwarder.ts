// Carries metadata proposals and reads of this node to the leader's node, one attempt each, as
// questions between nodes. Retrying is the metadata actor's business.

import { indexAnswer, proposalAnswer } from '../handlers/node-answers.ts'
import { proposeQuestion, readQuestion } from '../handlers/node-requests.ts'
import type { OwnNode } from '../handlers/own-node.ts'
import type { MetadataForwarder } from '../metadata/metadata-requests.ts'

/** `ownNode` is asked for when it is needed: node and metadata actor are built in a circle. */
export function meshForwarder(ownNode: () => OwnNode): MetadataForwarder {
  return {
    propose: (node, request, done) => {
      ownNode().askNode(node, proposeQuestion, { request }, proposalAnswer, done)
    },
    read: (node, done) => {
      ownNode().askNode(node, readQuestion, {}, indexAnswer, done)
    },
  }
}
