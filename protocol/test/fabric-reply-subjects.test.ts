// Which reply subjects a process on a fabric answers.
import { expect, test } from 'vitest'
import { FabricSubjects } from '../src/fabric/subjects.ts'

test('no answer goes to a subject that is a request, or whose line NATS would refuse', () => {
  const subjects = new FabricSubjects()
  // The NATS client decodes each invalid byte as this character, which it sends as three bytes.
  const replies = ['_INBOX.a', '$Q.end.a.1', '$JS.API.INFO', '$Q.1.list', '\ufffd'.repeat(1400)]
  expect(replies.filter((reply) => subjects.mayAnswer(reply))).toEqual(['_INBOX.a', '$Q.end.a.1'])
})
