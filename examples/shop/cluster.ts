// Connects to the cluster. A secure cluster needs the credentials file that SHOP_CREDENTIALS names.
import { type Client, connect } from '@quorate/client'
import { servers } from '../stage/story.ts'

export function connectToCluster(): Promise<Client> {
  return connect(servers, { credentials: process.env['SHOP_CREDENTIALS'] })
}
