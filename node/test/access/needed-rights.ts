// Derives the rights with which to try a request from what it needs, such as `describe orders` or `monitor`.

const everyGrant = ['produce >', 'consume >', 'manage >', 'group *', 'manage-group *']
const roleBelow: Record<string, string> = {
  monitor: 'metrics',
  operator: 'monitor',
  admin: 'operator',
  owner: 'admin',
  node: 'admin',
}
/** The grants that include each right, and the strongest role that lacks it. */
const sources: Record<string, readonly [grants: string[], role: string]> = {
  produce: [['produce'], 'operator'],
  consume: [['consume'], 'operator'],
  manage: [['manage'], 'monitor'],
  'produce|consume': [['produce', 'consume'], 'operator'],
  'produce|manage': [['produce', 'manage'], 'monitor'],
  describe: [['produce', 'consume', 'manage'], 'metrics'],
  backup: [['backup'], 'operator'],
  group: [['group'], 'operator'],
  'transactional-id': [['transactional-id'], 'operator'],
  'manage-group': [['manage-group'], 'monitor'],
  'describe-group': [['group', 'manage-group'], 'metrics'],
}

/** Returns each smallest right that meets a need. */
export function waysTo(need: string): string[] {
  const [right, on] = need.split(' ')
  if (on === undefined) return right === 'node' ? [] : [need]
  return sources[right!]![0].map((grant) => `${grant} ${on}`)
}

/** Returns the rights that come closest to a need without meeting it. */
export function nearMisses(need: string): string[] {
  const [right, on] = need.split(' ')
  if (on === undefined) return [roleBelow[need]!, ...everyGrant]
  const [grants, role] = sources[right!]!
  if (right === 'backup') return [role, ...everyGrant]
  if (right === 'transactional-id') return [role, `group ${on}`, `produce ${on}`, `${right} other`]
  const kinds = right!.endsWith('group')
    ? ['group', 'manage-group']
    : ['produce', 'consume', 'manage']
  const otherRights = kinds.filter((kind) => !grants.includes(kind)).map((kind) => `${kind} ${on}`)
  const otherResources = on === 'anything' ? [] : grants.map((grant) => `${grant} other`)
  return [role, ...otherRights, ...otherResources]
}
