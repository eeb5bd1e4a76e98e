// Chooses the size of a backup's files. A small backup ends a file at each segment end, so a later one can reuse all
// files after any log start. A large backup would need too many uploads and too long a manifest that way, so its files
// span segments. When retention moves a log start into such a file, the next run copies the rest of that file again.

export interface FileSizeRule {
  /** The size at which a small file ends. */
  readonly fileBytesMax?: number | undefined
  /** The number of large files into which a run divides its new entries. */
  readonly filesPerRun?: number | undefined
}

export const defaultFileBytesMax: number = 32 * 1024 * 1024
const defaultFilesPerRun = 1500
/** With its last entry, a file stays below 4 GiB, which FAT32 can hold and one request to S3 can upload. */
const largeFileBytesMax = 4e9
/** A log's new entries fill at least this many files, which limits the share of them that is copied again later. */
const filesPerLogMin = 4
/** A busy log also needs a state, a file up to the first reused one, and a last file in each of the four passes. */
const extraFilesPerLog = 6

/**
 * Returns the size of a log's files, or undefined if they are small ones. `runBytes` is the size of the new entries of
 * all logs, and `logBytes` is that of this log's.
 */
export function largeFileBytes(
  runBytes: number,
  logBytes: number,
  { fileBytesMax = defaultFileBytesMax, filesPerRun = defaultFilesPerRun }: FileSizeRule = {},
): number | undefined {
  const bytes = Math.min(runBytes / filesPerRun, logBytes / filesPerLogMin, largeFileBytesMax)
  return bytes > fileBytesMax ? Math.ceil(bytes) : undefined
}

/**
 * Returns about how many data files a run stores at most, if `newBytes` are spread evenly over `logs` logs. It assumes
 * that no segment is smaller than a small file, and that a run to a bucket has enough temporary space.
 */
export function filesOfRun(newBytes: number, logs: number, rule: FileSizeRule = {}): number {
  const fileBytes =
    largeFileBytes(newBytes, newBytes / logs, rule) ?? rule.fileBytesMax ?? defaultFileBytesMax
  return Math.ceil(newBytes / fileBytes) + extraFilesPerLog * logs
}
