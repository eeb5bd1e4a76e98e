import { expect, test } from 'vitest'
import { refusedControl } from '../src/stores/transaction-control.ts'

const harmless = [
  ['postgres', `select case when a then 'x; commit' end as "; end" -- ; commit\n`],
  ['postgres', `select e'it''s \\'; commit', date'\\', $1, a$b$`],
  ['postgres', 'do $body$ begin perform $$;$$; end $body$'],
  ['postgres', 'select /* /* */ ; commit */ 1'],
  ['postgres', 'rollback work to savepoint a; prepare transactions as select 1'],
  ['postgres', 'create function f() returns int begin atomic select 1; end'],
  ['postgres', 'create procedure p() begin atomic end'],
  ['sqlite', 'select [; end], `; end`, $a$ /* /* */'],
  ['sqlite', 'create temp trigger t after insert on a begin select 1; select 2; end'],
] as const

test.each(harmless)('%s: %j ends no transaction, and hides nothing that does', (dialect, sql) => {
  expect(refusedControl(sql, dialect)).toBeUndefined()
  for (const control of [
    'Commit',
    'end',
    'abort',
    'rollback and chain',
    `prepare transaction 'a'`,
  ]) {
    expect(refusedControl(`${sql}; ${control}`, dialect)?.code).toBe('QUORATE_INVALID_ARGUMENT')
  }
})
