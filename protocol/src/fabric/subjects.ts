// The NATS subjects that a cluster uses on a fabric. They all begin with one token, so that several clusters can share
// a NATS account, and one permission covers a cluster.

/** The rule for the name of a fabric, which becomes part of a subject. */
export const fabricNamePattern: RegExp = /^[A-Za-z0-9_-]{1,64}$/
export const fabricNameRule = 'must have 1 to 64 letters, digits, "_" or "-"'

/**
 * A NATS server disconnects a client that sends a line of more than 4,096 bytes. A character may take three bytes, and
 * the line of an answer has a second subject.
 */
const replySubjectLengthMax = 1024

export class FabricSubjects {
  /** The first token of every subject: `$Q`, or `$Q-NAME`. */
  readonly prefix: string
  /** Every node answers this subject with the cluster's id and addresses. */
  readonly who: string

  /** The caller must have checked `name` against `fabricNamePattern`. */
  constructor(name?: string) {
    this.prefix = name === undefined ? '$Q' : `$Q-${name}`
    this.who = `${this.prefix}.who`
  }

  /** Returns the subject on which the node with this advertised address accepts streams. */
  open(clusterId: string, address: string): string {
    return `${this.prefix}.open.${asToken(clusterId)}.${asToken(address)}`
  }

  /** Returns the prefix of the subjects on which one NATS connection of a node receives stream messages. */
  ends(id: string): string {
    return `${this.prefix}.end.${id}`
  }

  /**
   * Whether a message may be sent to a reply subject that a stranger has chosen. Subjects that begin with `$` are
   * requests to NATS or to quorate, which the stranger could otherwise make with this process's NATS permissions.
   */
  mayAnswer(reply: string | undefined): reply is string {
    if (reply === undefined || reply.length > replySubjectLengthMax) return false
    return !reply.startsWith('$') || reply.startsWith(this.ends(''))
  }
}

function asToken(text: string): string {
  return text.replace(/[^A-Za-z0-9-]/g, '_')
}
