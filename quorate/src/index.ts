// The package `quorate` offers the client library under its own name, so that one install gives a
// program both the broker and `import { connect, topic } from 'quorate'`.
export * from '@quorate/client'
