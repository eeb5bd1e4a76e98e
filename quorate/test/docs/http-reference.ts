// Renders the table of routes in docs/reference/http-api.md.

import { endpoints } from '@quorate/node/doors/http/endpoints'
import { operationOf } from '@quorate/protocol/private'

export function routeRows(): string[][] {
  return endpoints.map((endpoint) => {
    const { method, path, summary, required, stream } = endpoint
    const fields = Object.entries({
      ...endpoint.queryFields,
      ...(endpoint.body?.properties ?? endpoint.bodyFields),
    })
    const names = fields
      .filter(([, field]) => field.enum?.length !== 0)
      .map(([name]) => (required.includes(name) ? `**\`${name}\`**` : `\`${name}\``))
    const reply = endpoint.reply ?? operationOf(endpoint.verb).reply
    const title = reply === 'bytes' ? reply : (reply.title ?? '')
    return [
      `\`${method} ${path}\``,
      summary,
      names.join(', '),
      stream ? `events of ${title}` : title,
    ]
  })
}
