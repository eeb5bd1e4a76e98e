// The verbs of the quorate API, as data. How they become subjects stands in subjects.ts; which handler
// answers one is the node's business. A test compares the table with docs/reference/protocol.md.

export type Verb =
  | 'produce'
  | 'write'
  | 'fetch'
  | 'route'
  | 'offsets'
  | 'create'
  | 'alter'
  | 'delete'
  | 'list'
  | 'describe'
  | 'status'
  | 'producer'
  | 'leader'
  | 'node-add'
  | 'node-replace'
  | 'node-remove'
  | 'move'
  | 'rebalance'
  | 'can-stop'
  | 'node-give-up'
  | 'next'
  | 'ack'
  | 'session'
  | 'take'
  | 'settle'
  | 'transact'
  | 'clock'
  | 'checks'
  | 'txn-list'
  | 'txn-check'
  | 'txn-decide'
  | 'join'
  | 'group-describe'
  | 'group-list'
  | 'group-reset'
  | 'group-pause'
  | 'group-resume'
  | 'group-delete'
  | 'dlq-list'
  | 'dlq-replay'
  | 'dlq-delete'
  | 'group-forward'
  | 'group-park'
  | 'park-list'
  | 'park-replay'
  | 'park-drop'
  | 'group-members'
  | 'group-inflight'
  | 'diagnose'
  | 'trace'
  | 'find-key'
  | 'degrade'

/** `leader`: only the partition's leader serves it; `any`: any node does, forwarding if need be. */
export interface VerbRow {
  readonly verb: Verb
  /** The name of a group follows the verb. */
  readonly group?: true
  /** The subject ends in the name of a lease, as a node has given it. */
  readonly lease?: true
  /** The subject ends in a topic name. */
  readonly topic: boolean
  readonly request: string
  readonly reply: string
  readonly servedBy: 'any' | 'leader'
  readonly meaning: string
}

const verb = (
  name: Verb,
  topic: boolean,
  servedBy: 'any' | 'leader',
  request: string,
  reply: string,
  meaning: string,
): VerbRow => ({ verb: name, topic, servedBy, request, reply, meaning })

const ofGroup = (row: VerbRow): VerbRow => ({ ...row, group: true })

const selection = (name: Verb, meaning: string): VerbRow =>
  ofGroup(verb(name, true, 'any', 'JSON SelectionRequest', 'JSON SelectionReply', meaning))

export const verbTable: readonly VerbRow[] = [
  verb(
    'produce',
    true,
    'any',
    'raw value',
    'JSON ProduceReply',
    'append one record; for plain NATS clients',
  ),
  verb(
    'write',
    false,
    'leader',
    'binary WriteRequest',
    'binary WriteReply',
    'append record batches, a result for each',
  ),
  verb(
    'fetch',
    false,
    'leader',
    'binary FetchRequest',
    'binary FetchReply',
    'read record batches from an offset, long poll',
  ),
  verb(
    'route',
    true,
    'any',
    'JSON RouteRequest',
    'JSON Route',
    'topic id, partitions, leader hints and node addresses',
  ),
  verb(
    'offsets',
    true,
    'any',
    'JSON OffsetsRequest',
    'JSON OffsetsReply',
    'earliest or latest offset, or the first at a time',
  ),
  verb('create', true, 'any', 'JSON CreateRequest', 'JSON TopicSummary', 'create a topic'),
  verb('alter', true, 'any', 'JSON AlterRequest', 'JSON TopicSummary', 'change options of a topic'),
  verb(
    'delete',
    true,
    'any',
    'JSON DeleteRequest',
    'JSON DeleteReply',
    'delete a topic and its records',
  ),
  verb('list', false, 'any', 'JSON ListRequest', 'JSON ListReply', 'all topics'),
  verb(
    'describe',
    true,
    'any',
    'empty',
    'JSON TopicDescription',
    'one topic with the state of every replica',
  ),
  verb('status', false, 'any', 'empty', 'JSON ClusterStatus', 'every node as it reports itself'),
  verb(
    'producer',
    false,
    'any',
    'JSON {}',
    'JSON ProducerReply',
    'a producer id that nobody else has',
  ),
  verb(
    'leader',
    false,
    'any',
    'JSON LeaderRequest',
    'JSON LeaderReply',
    'leader and term of one partition as this node knows it',
  ),
  verb(
    'node-add',
    false,
    'any',
    'JSON NodeAddRequest',
    'JSON NodeAddReply',
    'take a node into the cluster',
  ),
  verb(
    'node-replace',
    false,
    'any',
    'JSON NodeAddRequest',
    'JSON NodeAddReply',
    'a node lost its folder and comes back empty',
  ),
  verb(
    'node-remove',
    false,
    'any',
    'JSON NodeRequest',
    'JSON NodeRequest',
    'begin to move everything off a node, which then leaves',
  ),
  verb(
    'move',
    true,
    'any',
    'JSON MoveRequest',
    'JSON MoveReply',
    'begin to move a partition to other nodes',
  ),
  verb(
    'rebalance',
    false,
    'any',
    'JSON RebalanceRequest',
    'JSON RebalanceReply',
    'begin to even out replicas and preferred leaders',
  ),
  verb(
    'can-stop',
    false,
    'any',
    'JSON NodeRequest',
    'JSON CanStopReply',
    'which shards would lose their quorum without a node',
  ),
  verb(
    'node-give-up',
    false,
    'any',
    'JSON GiveUpRequest',
    'JSON GiveUpReply',
    'the disk of a node is gone for good; needs no metadata leader',
  ),
  ofGroup(verb('next', true, 'any', 'empty', 'raw value', 'one record of a group, or status 404')),
  {
    ...verb('ack', false, 'any', '+ACK, -NAK, +WPI, +TERM', 'JSON AckReply', 'settle that record'),
    lease: true,
  },
  verb(
    'session',
    false,
    'leader',
    'JSON SessionRequest',
    'JSON SessionReply',
    'the members of a client are alive, come or go',
  ),
  verb(
    'take',
    false,
    'leader',
    'binary TakeRequest',
    'binary TakeReply',
    'records for the members of a session, long poll',
  ),
  verb(
    'settle',
    false,
    'leader',
    'binary SettleRequest',
    'binary SettleReply',
    'acknowledge, fail or give back records, a result for each',
  ),
  verb(
    'transact',
    false,
    'leader',
    'binary TransactRequest',
    'binary TransactReply',
    'hold, commit or drop batches of one partition, a result for each',
  ),
  verb('clock', false, 'any', 'JSON {}', 'JSON ClockReply', 'the time that the nodes agree on'),
  verb(
    'checks',
    false,
    'leader',
    'JSON ChecksRequest',
    'binary ChecksReply',
    'questions about half messages for a member of a producer group, long poll',
  ),
  verb(
    'txn-list',
    false,
    'any',
    'JSON TransactionListRequest',
    'JSON TransactionListReply',
    'undecided transactions, oldest first',
  ),
  verb(
    'txn-check',
    false,
    'any',
    'JSON TransactionCheckRequest',
    'JSON DecisionReply',
    'ask about a half message now',
  ),
  verb(
    'txn-decide',
    false,
    'any',
    'JSON TransactionDecideRequest',
    'JSON DecisionReply',
    'commit or roll back a half message',
  ),
  ofGroup(
    verb(
      'join',
      false,
      'any',
      'JSON JoinRequest',
      'JSON JoinReply',
      'register a group at a topic or pattern, with its settings',
    ),
  ),
  ofGroup(
    verb(
      'group-describe',
      false,
      'any',
      'JSON PageRequest',
      'JSON GroupDescribeReply',
      'lag, states and members of a group',
    ),
  ),
  verb('group-list', false, 'any', 'JSON PageRequest', 'JSON GroupListReply', 'all groups'),
  ofGroup(
    verb('group-reset', true, 'any', 'JSON GroupResetRequest', 'JSON GroupReset', 'move a group'),
  ),
  ofGroup(verb('group-pause', false, 'any', 'empty', 'JSON GroupReply', 'hand out nothing')),
  ofGroup(verb('group-resume', false, 'any', 'empty', 'JSON GroupReply', 'end a pause')),
  ofGroup(verb('group-delete', false, 'any', 'empty', 'JSON GroupReply', 'forget a group')),
  ofGroup(
    verb(
      'dlq-list',
      false,
      'any',
      'JSON DeadLettersRequest',
      'JSON DeadLettersReply',
      'dead letters of a group, newest first',
    ),
  ),
  ofGroup(
    verb(
      'dlq-replay',
      false,
      'any',
      'JSON TakeDeadLetters',
      'JSON DeadLettersTaken',
      'give dead letters to their group again; ask until there is no `next`',
    ),
  ),
  ofGroup(
    verb(
      'dlq-delete',
      false,
      'any',
      'JSON TakeDeadLetters',
      'JSON DeadLettersTaken',
      'forget dead letters; ask until there is no `next`',
    ),
  ),
  selection('group-forward', 'settle records of one partition by copying them to another topic'),
  selection('group-park', 'set records of one partition aside'),
  selection('park-list', 'parked records of one partition, by offset'),
  selection('park-replay', 'give parked records to their group again'),
  selection('park-drop', 'forget parked records'),
  ofGroup(
    verb(
      'group-members',
      false,
      'any',
      'JSON PageRequest',
      'JSON MembersReply',
      'what members report',
    ),
  ),
  ofGroup(
    verb(
      'group-inflight',
      false,
      'any',
      'JSON InFlightRequest',
      'JSON InFlightReply',
      'records that are leased, or wait for a retry',
    ),
  ),
  verb('degrade', false, 'any', 'JSON DegradeRequest', 'JSON DegradeReply', 'refuse some topics'),
  verb('diagnose', false, 'any', 'JSON DiagnoseRequest', 'JSON DiagnoseReply', 'why lag grows'),
  verb('trace', true, 'any', 'JSON TraceRequest', 'JSON RecordTrace', 'what became of a record'),
  verb('find-key', true, 'any', 'JSON FindKeyRequest', 'JSON FindKeyReply', 'by idempotency key'),
]
