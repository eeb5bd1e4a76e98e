// Lists the data directory of a simulated node.
import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import type { Disk } from '@quorate/node/storage/disk/disk'

/** Returns the paths of all files in a data directory. */
export function filesIn(disk: Disk): string[] {
  const within = (folder: string) => disk.listSync(folder).map((name) => `${folder}/${name}`)
  const [wal, groups] = [`${dataFolder}/wal`, `${dataFolder}/groups`]
  const top = within(dataFolder).filter(
    (path) => ![wal, groups, `${dataFolder}/trash`].includes(path),
  )
  return [...top, ...within(wal), ...within(groups).flatMap(within)]
}
