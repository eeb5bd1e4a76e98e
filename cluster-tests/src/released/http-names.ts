// Lists what an HTTP client can rely on, for comparing this checkout with a release. The names come from the OpenAPI
// document that the sources generate, because programs are generated from that document.
import { createRequire } from 'node:module'
import { join } from 'node:path'

interface Schema {
  readonly $ref?: string
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly items?: Schema
  readonly anyOf?: readonly Schema[]
  readonly oneOf?: readonly Schema[]
}

interface Body {
  readonly content?: { readonly 'application/json'?: { readonly schema: Schema } }
}

interface Operation {
  readonly operationId: string
  readonly parameters?: readonly { name: string; in: string; required: boolean }[]
  readonly requestBody?: Body
  readonly responses: Readonly<Record<string, Body>>
}

interface OpenApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

export interface HttpNames {
  /** Each route with its operation id, its parameters, and the fields of its request and its replies. */
  readonly offered: readonly string[]
  /** The parameters and the fields of the body that each route demands. */
  readonly demanded: readonly string[]
}

/** Returns the names of the HTTP API in a folder of sources. */
export function httpNamesOf(folder: string): HttpNames {
  const { openApiDocument } = createRequire(import.meta.url)(
    join(folder, 'node/src/doors/http/openapi.ts'),
  )
  const { paths, components }: OpenApiDocument = openApiDocument('', '')
  const resolved = (schema: Schema): Schema =>
    schema.$ref === undefined ? schema : components.schemas[schema.$ref.split('/').at(-1)!]!
  const schemaOf = (body?: Body): Schema =>
    resolved(body?.content?.['application/json']?.schema ?? {})

  function fields(path: string, schema: Schema): string[] {
    const { properties = {}, items, anyOf = [], oneOf = [] } = resolved(schema)
    return [
      path,
      ...Object.entries(properties).flatMap(([name, field]) => fields(`${path}.${name}`, field)),
      ...(items === undefined ? [] : fields(`${path}[]`, items)),
      ...[...anyOf, ...oneOf].flatMap((choice) => fields(path, choice)),
    ]
  }

  const [offered, demanded]: [string[], string[]] = [[], []]
  for (const [path, methods] of Object.entries(paths)) {
    for (const [method, operation] of Object.entries(methods)) {
      const route = `${method.toUpperCase()} ${path} (${operation.operationId})`
      for (const { name, in: place, required } of operation.parameters ?? []) {
        offered.push(`${route} ${place}.${name}`)
        if (required) demanded.push(`${route} ${place}.${name}`)
      }
      const request = schemaOf(operation.requestBody)
      offered.push(...fields(`${route} body`, request))
      demanded.push(...(request.required ?? []).map((name) => `${route} body.${name}`))
      for (const [status, reply] of Object.entries(operation.responses))
        offered.push(...fields(`${route} ${status}`, schemaOf(reply)))
    }
  }
  return { offered, demanded }
}
