// The rows of the schema table (messages.ts) for ACLs, SCRAM credentials and client quotas.

import { bool, bytes, float64, int8, int16, int32, string, struct, structs } from './fields.ts'

const throttleTimeMs = int32.or(0)
const status = { errorCode: int16, errorMessage: string.orNull() }

const aclResource = { resourceType: int8, resourceName: string, patternType: int8 }
const aclEntry = { principal: string, host: string, operation: int8, permissionType: int8 }
const aclFilter = {
  resourceType: int8,
  resourceName: string.orNull(),
  patternType: int8,
  principal: string.orNull(),
  host: string.orNull(),
  operation: int8,
  permissionType: int8,
}
const aclVersions = { min: 1, max: 3, flexible: 2 }

/** A null name stands for the default entity. */
const entity = structs({ entityType: string, entityName: string.orNull() })

export const accessMessages = {
  DescribeAcls: {
    key: 29,
    versions: aclVersions,
    request: struct(aclFilter),
    response: struct({
      throttleTimeMs,
      ...status,
      resources: structs({ ...aclResource, acls: structs(aclEntry) }),
    }),
  },
  CreateAcls: {
    key: 30,
    versions: aclVersions,
    request: struct({ creations: structs({ ...aclResource, ...aclEntry }) }),
    response: struct({ throttleTimeMs, results: structs(status) }),
  },
  DeleteAcls: {
    key: 31,
    versions: aclVersions,
    request: struct({ filters: structs(aclFilter) }),
    response: struct({
      throttleTimeMs,
      filterResults: structs({
        ...status,
        matchingAcls: structs({ ...status, ...aclResource, ...aclEntry }),
      }),
    }),
  },
  DescribeClientQuotas: {
    key: 48,
    versions: { min: 0, max: 1, flexible: 1 },
    request: struct({
      components: structs({ entityType: string, matchType: int8, match: string.orNull() }),
      strict: bool,
    }),
    response: struct({
      throttleTimeMs,
      ...status,
      entries: structs({ entity, values: structs({ key: string, value: float64 }) }).orNull(),
    }),
  },
  AlterClientQuotas: {
    key: 49,
    versions: { min: 0, max: 1, flexible: 1 },
    request: struct({
      entries: structs({ entity, ops: structs({ key: string, value: float64, remove: bool }) }),
      validateOnly: bool,
    }),
    response: struct({ throttleTimeMs, entries: structs({ ...status, entity }) }),
  },
  DescribeUserScramCredentials: {
    key: 50,
    versions: { min: 0, max: 0, flexible: 0 },
    request: struct({ users: structs({ name: string }).orNull() }),
    response: struct({
      throttleTimeMs,
      ...status,
      results: structs({
        user: string,
        ...status,
        credentialInfos: structs({ mechanism: int8, iterations: int32 }),
      }),
    }),
  },
  AlterUserScramCredentials: {
    key: 51,
    versions: { min: 0, max: 0, flexible: 0 },
    request: struct({
      deletions: structs({ name: string, mechanism: int8 }),
      upsertions: structs({
        name: string,
        mechanism: int8,
        iterations: int32,
        salt: bytes,
        saltedPassword: bytes,
      }),
    }),
    response: struct({ throttleTimeMs, results: structs({ user: string, ...status }) }),
  },
}
