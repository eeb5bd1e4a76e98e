// `quorate backup` creates, lists and verifies backups. Each subcommand has its own file. A backup is restored with
// `quorate server format --backup`, because a restore always creates a new cluster.
import type { CliCommand } from '../common/command.ts'
import { defineCreate } from './create.ts'
import { defineList } from './list.ts'
import { defineVerify } from './verify.ts'

export function define(backup: CliCommand): void {
  backup.example('quorate backup ls /backups/prod')
  defineCreate(backup)
  defineList(backup)
  defineVerify(backup)
}
