// The programs that consume in one group of a combined plan. Each client runs one, and steps of the fault
// plan add, stop and replace them. A program starts a new member (combined-member.ts) whenever its last one
// has ended, as a supervisor would. combined-traffic.ts controls the programs.
import type { PlannedGroup } from '../../simulator/checkers/end-account.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { CombinedWitness } from '../../simulator/cluster/combined-witness.ts'
import type { CombinedGroup, Version } from '../../simulator/plan/plan-features.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import { CombinedMember, type MemberContext } from './combined-member.ts'

export interface Program {
  readonly client: SimulatedClient
  readonly version: Version
  /** How many faults currently keep the program stopped. It runs only while this is 0. */
  stops: number
  member: CombinedMember | undefined
}

const restartMs = 200

export class CombinedGroupPrograms implements MemberContext {
  readonly cluster: SimulatedCluster
  readonly plan: CombinedGroup
  readonly facts: PlannedGroup
  readonly senderOf: MemberContext['senderOf']
  isCalm = false
  readonly #programs = new Set<Program>()
  /** All members that have ever been started. */
  readonly #members: CombinedMember[] = []

  constructor(cluster: SimulatedCluster, number: number, senderOf: MemberContext['senderOf']) {
    this.cluster = cluster
    this.plan = cluster.plan.combined!.groups[number]!
    this.facts = cluster.witness(CombinedWitness).groups[number]!
    this.senderOf = senderOf
  }

  /** Returns the programs of the named client, or of all clients if `name` is undefined. */
  programsAt(name: string | undefined): Program[] {
    return [...this.#programs].filter(({ client }) => name === undefined || client.name === name)
  }

  add(client: SimulatedClient, versionNumber: number): Program {
    const { versions } = this.plan
    const version = versions[versionNumber % versions.length]!
    const program = { client, version, stops: 0, member: undefined }
    this.#programs.add(program)
    this.run(program)
    return program
  }

  remove(program: Program): void {
    this.#programs.delete(program)
    this.stop(program, false)
  }

  stop(program: Program, atOnce: boolean): void {
    program.stops += 1
    this.inProcess(program, () => {
      program.member?.close(atOnce)
      program.member = undefined
    })
  }

  /** Undoes one `stop`. */
  resume(program: Program): void {
    program.stops = Math.max(0, program.stops - 1)
    this.run(program)
  }

  /** Starts a member, unless the program has one or is stopped. */
  run(program: Program): void {
    const { client, version } = program
    this.inProcess(program, () => {
      if (program.stops > 0 || program.member !== undefined || !this.#programs.has(program)) return
      const member = new CombinedMember(this, client, version, () => {
        if (program.member === member) program.member = undefined
        client.host.setTimer(() => this.run(program), restartMs)
      })
      program.member = member
      this.#members.push(member)
    })
  }

  crashed(client: SimulatedClient): void {
    for (const program of this.programsAt(client.name)) program.member = undefined
    for (const member of this.#members) if (member.client === client) member.left()
  }

  healAll(): void {
    this.isCalm = true
    for (const program of this.#programs) {
      program.stops = 0
      this.run(program)
      this.inProcess(program, () => program.member?.core.resume())
    }
  }

  /** Runs `act` in the program's process. A paused process runs it after resuming, and a crashed one never does. */
  inProcess({ client: { host } }: Program, act: () => void): void {
    if (!host.crashed) host.nextTurn(act)
  }
}
