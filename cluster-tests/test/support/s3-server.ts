// The S3 servers for tests. Their code is in src/, because the benchmarks use them too.
export * from '../../src/process/s3-server.ts'
