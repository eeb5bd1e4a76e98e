// Fills a cluster with more dead letters and records than one request can search.
import { type Client, TerminalError, topic } from '@quorate/client'
import { waitUntil } from 'quorate/laboratory'

export const invoices = topic<{ invoice: number }>('invoices', {
  key: ({ invoice }) => `invoice-${invoice}`,
})
export const invoiceCount = 10_000

/** One error begins with the text of another, so selecting by a part of the text would affect both. */
function errorOf(invoice: number): string {
  if (invoice < 3) return `no tax rate for customer ${crypto.randomUUID()}`
  if (invoice % 100 === 50) return `card ${invoice} was declined`
  if (invoice % 10 === 5) return `card ${invoice} was declined as stolen`
  return `10.0.0.${invoice % 7}:443 did not answer within ${3000 + invoice} ms`
}

/** Makes every invoice a dead letter of the group `charging`. */
export async function failInvoices(client: Client): Promise<void> {
  await client.admin.createTopic(invoices, { partitions: 3 })
  const producer = client.producer()
  await Promise.all(
    Array.from({ length: invoiceCount }, (_, invoice) => producer.send(invoices, { invoice })),
  )
  const options = { group: 'charging', concurrency: 500, onError: () => {} }
  const consumer = await client.consume(invoices, options, ({ value }) => {
    throw new TerminalError(errorOf(value.invoice))
  })
  const haveFailed = async (): Promise<boolean> =>
    (await client.admin.describeGroup('charging'))[0]?.deadLetters === invoiceCount
  await waitUntil('all invoices have failed', haveFailed, { timeoutMs: 90_000 })
  await consumer.close()
}

/** Stores 82 records in `documents`, which inflate to 64 MB. The first and the last one contain `needle`. */
export async function storeDocuments(client: Client): Promise<void> {
  const documents = topic('documents', { codec: 'text' })
  await client.admin.createTopic(documents, { partitions: 1 })
  const producer = client.producer({ compression: 'gzip' })
  await producer.send(documents, 'the oldest', { headers: { tag: 'needle' } })
  for (let count = 0; count < 80; count += 1) await producer.send(documents, 'hay '.repeat(200_000))
  await producer.send(documents, 'the newest needle')
}
