// Each password has a role of its own. So the old tasks keep their login while a release brings a new one.
import { createHash } from 'node:crypto'
import pg from 'pg'

export const password = process.env.DB_PASSWORD
export const role = 'shop_' + createHash('sha256').update(password).digest('hex').slice(0, 8)

function connect(user, password) {
  const pool = new pg.Pool({ host: 'db', database: 'shop', user, password, allowExitOnIdle: true })
  pool.on('error', (error) => console.error('database:', error.message)) // of an idle connection, which the pool replaces
  return pool
}

export const asShop = () => connect(role, password)
export const asAdmin = () => connect('postgres', process.env.DB_ADMIN_PASSWORD)
