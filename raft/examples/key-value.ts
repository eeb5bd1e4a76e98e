// A replicated key-value store for somebody who only wants Raft: `node raft/examples/key-value.ts`.
// Three replicas, a fourth joins, one is replaced, the leader crashes; every line that is printed is
// something that happened. The machine is here, the host of the replicas in host.ts.
import { type Machine, Shard } from './host.ts'

class KeyValue implements Machine {
  readonly data = new Map<string, string>()

  apply(value: string): void {
    const [verb, key = '', content = ''] = value.split(' ')
    if (verb === 'set') this.data.set(key, content)
  }
}

export function main(print: (line: string) => void): void {
  const stores = new Map<number, KeyValue>()
  const machine = (id: number): KeyValue => {
    const store = new KeyValue()
    stores.set(id, store)
    return store
  }
  const shard = new Shard(machine, print)
  for (const id of [1, 2, 3]) shard.start(id, [1, 2, 3])
  shard.write('set colour green')

  shard.start(4)
  shard.members([1, 2, 3], [4])
  shard.members([1, 2, 3, 4])
  shard.write('set size large')

  shard.start(5)
  shard.members([1, 2, 3, 4], [5])
  shard.members([1, 3, 4, 5])
  shard.stop(2)
  stores.delete(2)

  const { id } = shard.leader()
  shard.stop(id)
  shard.write('set colour blue')
  shard.start(id)

  shard.converge()
  for (const [replica, { data }] of stores) {
    print(`  replica ${replica}: ${JSON.stringify(Object.fromEntries(data))}`)
  }
}

if (process.argv[1] === import.meta.filename) main((line) => console.log(line))
