// Exports the harness for real-process clusters to the benchmarks. Simulations and tests import
// their files directly.

export {
  differences,
  LocalCluster,
  LocalNode,
  PlannedCluster,
  quorate,
  quorateScript,
  runCommand,
  temporaryFolder,
  waitUntil,
} from 'quorate/laboratory'
export {
  isKafkaInstalled,
  javaCommand,
  kafkaVersion,
  startKafka,
} from './kafka/apache-kafka.ts'
export { memoryArguments, memoryInUse } from './process/node-usage.ts'
export { ownerOptions } from './process/owner-options.ts'
export { pythonCommand, pythonPackage } from './process/python.ts'
export { RawConnection, type RawLogin } from './process/raw-connection.ts'
export { areS3ServersInstalled, type S3Server, startS3Server } from './process/s3-server.ts'
export { killServers, startServer } from './process/servers.ts'
export { isNatsServerInstalled, natsServerCommand } from './stock-clients/nats-server.ts'
