// The entry `quorate/testing`, with which users test their own handlers on a simulated cluster.
export * from '@quorate/laboratory/testing/index'
