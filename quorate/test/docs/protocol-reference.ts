// Renders the generated parts of docs/reference/protocol.md from the table of operations.
import { apiSubject, verbTable } from '@quorate/protocol'
import { type JsonSchema, operationOf } from '@quorate/protocol/private'

export const operationHeadings = [
  'Subject',
  'Meaning',
  'Request',
  'Reply',
  'Served by',
  'Safe to retry',
  'Feature level',
]

export function operationRows(): string[][] {
  return verbTable.map(({ verb, group, topic, lease, request, reply, meaning }) => {
    const { servedBy, retry, level = 1 } = operationOf(verb)
    const subject = decodeURIComponent(
      apiSubject(verb, topic ? '<topic>' : undefined, group && '<group>'),
    )
    return [
      `\`${subject}${lease ? '.<lease>' : ''}\``,
      meaning,
      request,
      reply,
      servedBy,
      retry === 'safe' ? 'yes' : 'no',
      typeof level === 'number' ? String(level) : 'depends on the request',
    ]
  })
}

/** Lists each named schema once, in the order in which the operations first use it. */
export function jsonBodies(): string {
  const named = new Map<string, JsonSchema>()
  const reference = (schema: JsonSchema): string => {
    if (schema.title === undefined) return shapeOf(schema, reference)
    if (!named.has(schema.title)) named.set(schema.title, schema)
    return schema.title
  }
  const lines: string[] = []
  for (const { verb } of verbTable) {
    const { request, reply } = operationOf(verb)
    for (const body of [request, reply]) if (body.encoding === undefined) reference(body)
    // The map grows while its entries are rendered.
    for (let at = lines.length; at < named.size; at++) {
      const [title, schema] = [...named][at]!
      lines.push(wrapped(`${title} ${shapeOf(schema, reference)}`))
    }
  }
  return ['```', ...lines, '```'].join('\n')
}

function shapeOf(schema: JsonSchema, reference: (schema: JsonSchema) => string): string {
  const { anyOf, items, properties, required = [], additionalProperties } = schema
  if (schema.enum) return schema.enum.map((each) => JSON.stringify(each)).join(' | ')
  if (anyOf) return anyOf.map(reference).join(' | ')
  if (items) return `[${reference(items)}]`
  if (additionalProperties) return `{ <name>: ${reference(additionalProperties)} }`
  if (properties === undefined) return schema.type!
  const fields = Object.entries(properties)
    .filter(([, field]) => field.enum?.length !== 0)
    .map(
      ([name, field]) => `${name}${required.includes(name) ? '' : '?'}:\u00a0${reference(field)}`,
    )
  return `{ ${fields.join(', ')} }`
}

/** Breaks the text at spaces. A no-break space keeps a field's name and its type on one line. */
function wrapped(text: string): string {
  const lines = text.match(/\S.{0,104}(?= |$)/g)!
  return lines.join('\n    ').replaceAll('\u00a0', ' ')
}
