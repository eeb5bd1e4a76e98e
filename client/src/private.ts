// `@quorate/client/private` holds what quorate's own node and command line take from the client. It is not a public
// API, and any release may change it.

export { Fabric, viaNetwork } from './fabric.io.ts'
export { meantCluster } from './meant-cluster.io.ts'
export { FabricNetwork, type FabricNetworkOptions } from './transport/fabric-network.ts'
export { type FabricConnection, NatsBus, SocketMessage } from './transport/nats-bus.io.ts'
