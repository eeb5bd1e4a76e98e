// Generates the OpenAPI 3.1 document of the HTTP API from the descriptions of its routes. The schemas of the protocol
// are JSON Schema already, apart from a few keywords of their own, which this file translates or drops.

import {
  errorReply,
  httpApiPrefix,
  type JsonSchema,
  operationOf,
  roles,
} from '@quorate/protocol/private'
import { cookieName } from './cookie.ts'
import { type Endpoint, endpoints } from './endpoints.ts'
import type { FieldSchemas } from './parameters.ts'
import { beginSignInBody, finishSignInBody } from './sign-in-state.ts'

type Json = Readonly<Record<string, unknown>>

/** A route has the tag of the first pattern that its path matches. */
const tags: readonly (readonly [name: string, paths: RegExp])[] = [
  ['Records', /\/(?:records|tail|delayed)\b/],
  ['Consuming', /\/(?:receive|leases)\b/],
  ['Dead letters and parked records', /\/(?:dead-letters|park|forward)/],
  ['Groups', /^\/groups/],
  ['Topics', /^\/(?:topics|usage)/],
  ['Transactions', /^\/transactions/],
  ['Users', /^\/users/],
  ['Cluster', /^\//],
]

const text: JsonSchema = { type: 'string' }
const session: JsonSchema = {
  title: 'Session',
  type: 'object',
  properties: {
    locked: { type: 'boolean' },
    user: text,
    role: { enum: roles },
    node: text,
    version: text,
    subject: text,
    certificate: { enum: [true] },
    signIn: { enum: [true] },
    renewInMs: { type: 'integer' },
  },
  required: ['locked'],
}
const login: JsonSchema = {
  title: 'Login',
  anyOf: [
    closedObject({ user: text, password: text }, ['user', 'password']),
    closedObject({ token: text }, ['token']),
  ],
}
const signInStart: JsonSchema = {
  title: 'SignInStart',
  type: 'object',
  properties: { url: text },
  required: ['url'],
}
const description =
  'Every method except GET needs `Content-Type: application/json`, even without a body. ' +
  'A locked cluster needs a login. Unknown query parameters and body fields are refused.'

export function openApiDocument(version: string, clusterId: string): Json {
  const schemas = new Schemas()
  const paths: Record<string, Json> = {}
  for (const endpoint of endpoints) {
    const path = httpApiPrefix + endpoint.path
    paths[path] = {
      ...paths[path],
      [endpoint.method.toLowerCase()]: operationFor(endpoint, schemas),
    }
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'quorate',
      version,
      description,
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    tags: [...tags.map(([name]) => ({ name })), { name: 'Login' }],
    // The empty requirement stands for a cluster that is not locked.
    security: [{ token: [] }, { password: [] }, { cookie: [] }, { certificate: [] }, {}],
    paths: { ...paths, ...loginPaths(schemas) },
    components: {
      schemas: schemas.named(),
      securitySchemes: {
        token: {
          type: 'http',
          scheme: 'bearer',
          description: "A user's token, or a token of the node's OpenID Connect issuer.",
        },
        password: { type: 'http', scheme: 'basic' },
        cookie: { type: 'apiKey', in: 'cookie', name: cookieName(clusterId) },
        certificate: { type: 'mutualTLS' },
      },
    },
  }
}

function operationFor(endpoint: Endpoint, schemas: Schemas): Json {
  const { id, method, path, summary, required } = endpoint
  const parameters = (place: string, fields: FieldSchemas): Json[] =>
    Object.entries(fields).map(([name, { nullable: _, ...field }]) => ({
      name,
      in: place,
      required: place === 'path' || required.includes(name),
      schema: schemas.of(field),
    }))
  const fields = Object.entries(endpoint.bodyFields).filter(([, field]) => field.enum?.length !== 0)
  const body = endpoint.body ?? {
    ...closedObject(
      Object.fromEntries(fields),
      required.filter((name) => name in endpoint.bodyFields),
    ),
    title:
      fields.length === 0 ? 'EmptyBody' : `${id.replace(/^./, (first) => first.toUpperCase())}Body`,
  }
  return {
    operationId: id,
    summary,
    tags: [tags.find(([, pattern]) => pattern.test(path))?.[0]],
    parameters: [
      ...parameters('path', endpoint.pathFields),
      ...parameters('query', endpoint.queryFields),
      ...parameters('header', {
        ...(endpoint.takesIdempotencyKey && { 'Idempotency-Key': text }),
        ...(endpoint.stream && { 'Last-Event-ID': text }),
      }),
    ],
    // A generated client sends the media type only with a body, so even an empty one is declared as required.
    ...(method !== 'GET' && { requestBody: { required: true, content: schemas.json(body) } }),
    responses: {
      [endpoint.status ?? 200]: successOf(endpoint, schemas),
      ...failures(schemas.json(endpoint.error ?? errorReply), method !== 'GET'),
    },
  }
}

function successOf(endpoint: Endpoint, schemas: Schemas): Json {
  const reply = endpoint.reply ?? operationOf(endpoint.verb).reply
  if (reply === 'bytes') {
    // Without a schema, a generated client discards the body.
    const schema = { type: 'string', format: 'binary' }
    return { description: 'The raw bytes.', content: { 'application/octet-stream': { schema } } }
  }
  const content = schemas.json(reply)
  if (!endpoint.stream) return { description: 'The request has succeeded.', content }
  return {
    description: `Server-sent events whose data is a ${reply.title}. An event named failure has an ErrorReply, and ends the stream.`,
    content: { 'text/event-stream': {} },
  }
}

function failures(content: Json, isChange: boolean): Json {
  const headers = {
    'Retry-After': {
      description:
        'The seconds to wait before another attempt. It is present if the error is retriable.',
      schema: { type: 'integer' },
    },
  }
  const failure = (about: string): Json => ({ description: about, headers, content })
  const unread = (about: string): Json => ({ description: about, content: { 'text/plain': {} } })
  return {
    401: failure('The login is missing, wrong or expired.'),
    408: unread('The request did not arrive in time.'),
    429: failure('The user is over its quota, or the topic has reached a limit.'),
    431: unread('The URL and the headers are too large.'),
    '4XX': failure('The request was refused, and `error.code` says why.'),
    ...(isChange && { 504: failure('The outcome is unknown: the request may have taken effect.') }),
    '5XX': failure('The cluster cannot serve the request now, and `error.code` says why.'),
  }
}

function loginPaths(schemas: Schemas): Json {
  const operation = (
    operationId: string,
    summary: string,
    body?: JsonSchema,
    reply = session,
  ): Json => ({
    operationId,
    summary,
    tags: ['Login'],
    ...(body && { requestBody: { required: true, content: schemas.json(body) } }),
    responses: {
      200: {
        description: reply === session ? 'Who is logged in.' : 'The request has succeeded.',
        content: schemas.json(reply),
      },
      ...failures(schemas.json(errorReply), false),
    },
  })
  const empty = { ...closedObject({}, []), title: 'EmptyBody' }
  return {
    '/api/session': {
      get: operation(
        'describeSession',
        'Says whether the cluster is locked, and who is logged in.',
      ),
    },
    '/api/login': { post: operation('logIn', 'Checks a login, and sets the login cookie.', login) },
    '/api/logout': { post: operation('logOut', 'Clears the login cookie.', empty) },
    '/api/sign-in': {
      post: operation(
        'beginSignIn',
        'Returns the URL at which a person signs in with the OpenID Connect issuer.',
        beginSignInBody,
        signInStart,
      ),
    },
    '/api/sign-in-finish': {
      post: operation(
        'finishSignIn',
        'Redeems the code of the issuer, and sets the login cookie.',
        finishSignInBody,
      ),
    },
    '/api/sign-in-renew': {
      post: operation('renewSignIn', 'Renews the login cookie with a new ID token.', empty),
    },
  }
}

function closedObject(properties: FieldSchemas, required: readonly string[]): JsonSchema {
  return { type: 'object', properties, required, additionalProperties: false }
}

/** Returns the one type of an enumeration's values. Generators drop or mistype an enumeration that states no type. */
function typeOfValues(values: JsonSchema['enum'] = []): string | undefined {
  const types = new Set(
    values.map((each) =>
      each === null ? 'null' : Number.isInteger(each) ? 'integer' : typeof each,
    ),
  )
  return types.size === 1 ? [...types][0] : undefined
}

/** Translates schemas, and collects those with a title as the document's named components. */
class Schemas {
  readonly #named = new Map<string, Json>()

  named(): Json {
    return Object.fromEntries([...this.#named].sort(([left], [right]) => (left < right ? -1 : 1)))
  }

  json(schema: JsonSchema): Json {
    return { 'application/json': { schema: this.of(schema) } }
  }

  of({ nullable, ...schema }: JsonSchema): Json {
    if (nullable) return { anyOf: [this.of(schema), { type: 'null' }] }
    const translated = this.#translated(schema)
    const { title } = schema
    if (title === undefined) return translated
    const known = this.#named.get(title) ?? translated
    // A refined copy of a named schema keeps its title, but cannot share its component.
    if (JSON.stringify(known) !== JSON.stringify(translated)) return translated
    this.#named.set(title, translated)
    return { $ref: `#/components/schemas/${title}` }
  }

  #translated(schema: JsonSchema): Json {
    const type = schema.type ?? typeOfValues(schema.enum)
    const { minimum, maximum, minLength, maxLength, pattern, minItems, maxItems } = schema
    const { anyOf, items, properties, required, additionalProperties: others } = schema
    // Serializing the document drops the keywords that are undefined.
    return {
      description: schema.description && `Must be ${schema.description}.`,
      type,
      // Without a format, generators choose 32 bits, which offsets and times exceed.
      format: { integer: 'int64', number: 'double' }[type as string],
      enum: type === 'null' ? undefined : schema.enum,
      ...{ minimum, maximum, minLength, maxLength, pattern, minItems, maxItems },
      anyOf: anyOf?.map((each) => this.of(each)),
      items: items && this.of(items),
      properties:
        properties &&
        Object.fromEntries(
          Object.entries(properties).map(([name, field]) => [name, this.of(field)]),
        ),
      required: required?.length ? required : undefined,
      additionalProperties: others && this.of(others),
    }
  }
}
