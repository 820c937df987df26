import { Redis } from 'ioredis'

export function connect() {
  return new Redis({ host: 'queue', maxRetriesPerRequest: null }).on('error', (error) => console.error('queue:', error.message))
}
