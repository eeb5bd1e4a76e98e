// Makes a node's requests to the OpenID Connect issuer. Every request has a deadline, and every response a maximum size.
// A Kubernetes API server answers only a caller with a token. That token is worth a pod's rights, so it goes only to the
// host and port of `--oidc-issuer`, whatever the issuer's documents and redirects name.

import type { IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { fetchTimeoutMs, type KeySet } from './issuer-keys.ts'
import { checkNamedUrl, discoveryUrl, issuerSpellings, shownUrl } from './issuer-urls.ts'

// An `import` would read every export of node:http, and its WebSocket classes load a whole HTTP client.
const { request: httpRequest } = process.getBuiltinModule('node:http')

export const responseBytesMax: number = 256 * 1024
const keysMax = 100
const redirectsMax = 3
/** The discovery document is read again after this time, and after any failure. */
const discoveryLifetimeMs = 600_000
const kubernetesKeysPath = '/openid/v1/jwks'

export interface IssuerClientOptions {
  readonly issuer: string
  /** Returns the authorities of the issuer's TLS certificate. The default is those that Node.js trusts. */
  readonly ca?: (() => Promise<string[]>) | undefined
  /** Returns the bearer token for the discovery document and the keys. */
  readonly token?: (() => Promise<string>) | undefined
  /** The deadline of a fetch with all its requests. The default is `fetchTimeoutMs`. */
  readonly timeoutMs?: number
}

type JsonObject = Readonly<Record<string, unknown>>

export interface IssuerResponse {
  readonly status: number
  readonly location: string | undefined
  /** The body, if it is a JSON object. */
  readonly body: JsonObject | undefined
}

export class IssuerClient {
  readonly #options: IssuerClientOptions
  #discovery: JsonObject | undefined
  #discoveryDueMs = 0

  constructor(options: IssuerClientOptions) {
    this.#options = options
  }

  /** The latest discovery document, if there has been one. */
  get discovery(): JsonObject | undefined {
    return this.#discovery
  }

  /** Rejects with an error that names the request and the cause. */
  fetchKeys(): Promise<KeySet> {
    return this.#withDeadline(async (signal) => {
      const dueMs = this.#discoveryDueMs
      this.#discoveryDueMs = 0
      const isDue = performance.now() >= dueMs
      const discovery = (isDue ? undefined : this.#discovery) ?? (await this.#discover(signal))
      const url = this.#keysUrl(discovery)
      const keys = keySetOf((await this.#get(url, signal))['keys'])
      if (keys === undefined)
        throw new Error(`${shownUrl(url)} is not a JSON Web Key Set of at most ${keysMax} keys`)
      this.#discoveryDueMs = isDue ? performance.now() + discoveryLifetimeMs : dueMs
      return keys
    })
  }

  /** Sends a form, and follows no redirect. Rejects if there is no response. */
  post(url: URL, form: URLSearchParams, headers: Record<string, string>): Promise<IssuerResponse> {
    const all = { ...headers, 'content-type': 'application/x-www-form-urlencoded' }
    return this.#withDeadline((signal) => this.#send(url, all, signal, String(form)))
  }

  async #withDeadline<Result>(work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const { issuer, timeoutMs = fetchTimeoutMs } = this.#options
    const controller = new AbortController()
    const late = Promise.withResolvers<never>()
    const timer = setTimeout(() => {
      late.reject(new Error(`${issuer} has not answered within ${timeoutMs} ms`))
      controller.abort()
    }, timeoutMs).unref()
    try {
      // The signal does not end the reading of a file, which may hang on a network volume.
      return await Promise.race([work(controller.signal), late.promise])
    } finally {
      clearTimeout(timer)
    }
  }

  async #discover(signal: AbortSignal): Promise<JsonObject> {
    const { issuer } = this.#options
    const discovery = await this.#get(discoveryUrl(issuer), signal)
    const named = String(discovery['issuer']).slice(0, 300)
    if (!issuerSpellings(issuer).includes(named))
      throw new Error(
        `the issuer calls itself ${named}, but --oidc-issuer is ${issuer}; they must be the same`,
      )
    this.#discovery = discovery
    return discovery
  }

  /**
   * Kubernetes names the external address of its API server in `jwks_uri`. That address may not get the node's token, so
   * the node asks for the same path at the address that the operator has named.
   */
  #keysUrl(discovery: JsonObject): URL {
    const { issuer, token } = this.#options
    const url = checkNamedUrl(issuer, 'jwks_uri', discovery['jwks_uri'])
    const isApiServer = token !== undefined && url.pathname === kubernetesKeysPath
    return isApiServer ? new URL(kubernetesKeysPath, issuer) : url
  }

  async #get(url: URL, signal: AbortSignal, redirects = 0): Promise<JsonObject> {
    const { issuer, token } = this.#options
    const sendsToken = token !== undefined && url.origin === new URL(issuer).origin
    const headers = sendsToken ? { authorization: `Bearer ${await token()}` } : {}
    const { status, location, body } = await this.#send(url, headers, signal)
    if (status === 200 && body !== undefined) return body
    if (status === 200) throw new Error(`${shownUrl(url)} is not a JSON object`)
    if (status >= 300 && status < 400 && location !== undefined) {
      if (redirects === redirectsMax) throw new Error(`${shownUrl(url)} redirects too often`)
      return this.#get(checkNamedUrl(issuer, 'redirect', location, url), signal, redirects + 1)
    }
    const needsToken = (status === 401 || status === 403) && token === undefined
    const advice = needsToken ? '; if it requires a token, give --oidc-token-file' : ''
    throw new Error(`${shownUrl(url)} has answered with status ${status}${advice}`)
  }

  async #send(
    url: URL,
    headers: Record<string, string>,
    signal: AbortSignal,
    form?: string,
  ): Promise<IssuerResponse> {
    const options = {
      method: form === undefined ? 'GET' : 'POST',
      headers: {
        ...headers,
        accept: 'application/jwk-set+json, application/json',
        'user-agent': 'quorate',
        // The issuer may close an idle connection just as the next request is sent on it.
        connection: 'close',
      },
      ca: await this.#options.ca?.(),
      rejectUnauthorized: true,
      signal,
    }
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        const request = url.protocol === 'https:' ? httpsRequest : httpRequest
        request(url, options, resolve).on('error', reject).end(form)
      })
      const body = await readObject(response)
      return { status: response.statusCode ?? 0, location: response.headers.location, body }
    } catch (error) {
      const { message, code = '' } = error as NodeJS.ErrnoException
      const isUntrusted = /SELF_SIGNED|UNABLE_TO_(?:GET_ISSUER|VERIFY)/.test(code)
      // The advice of Node.js is about its own flags.
      const why = isUntrusted ? "its certificate's authority is unknown; give --oidc-ca" : message
      throw new Error(`the request to ${shownUrl(url)} has failed: ${why || code}`)
    }
  }
}

async function readObject(response: IncomingMessage): Promise<JsonObject | undefined> {
  const decoder = new TextDecoder()
  let text = ''
  let sizeBytes = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    sizeBytes += chunk.byteLength
    if (sizeBytes > responseBytesMax)
      throw new Error(`the response is larger than ${responseBytesMax / 1024} KiB`)
    text += decoder.decode(chunk, { stream: true })
  }
  try {
    const value: unknown = JSON.parse(text)
    return isObject(value) ? value : undefined
  } catch {
    return undefined
  }
}

function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** The members of a JSON Web Key that are needed to verify a signature. None of them is secret. */
const publicMembers = ['kty', 'kid', 'use', 'key_ops', 'alg', 'crv', 'n', 'e', 'x', 'y']

/** Returns the set for the list `keys` of a JSON Web Key Set, or undefined if it is not such a list. */
export function keySetOf(list: unknown): KeySet | undefined {
  if (!Array.isArray(list) || list.length > keysMax || !list.every(isObject)) return undefined
  // Anybody could sign with a key whose private part is published.
  const usable = list.filter((key) => !('d' in key) && !('k' in key))
  // Some issuers list their keys in another order each time.
  const texts = usable.map((key) => JSON.stringify(key, publicMembers)).sort()
  const ids = usable.map(({ kid }) => (typeof kid === 'string' ? kid.slice(0, 100) : '')).sort()
  return { text: `{"keys":[${texts.join(',')}]}`, ids }
}
