// Reports the day's orders, and ends the logins of earlier passwords.
import { asAdmin, role } from './database.js'

const db = asAdmin()
const orders = await db.query("SELECT count(*) FROM orders WHERE placed > now() - interval '1 day'")
console.log(`${orders.rows[0].count} orders in the last day`)

const unused = await db.query(
  "SELECT rolname FROM pg_roles WHERE rolname ~ '^shop_[0-9a-f]{8}$' AND rolname <> $1 AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE usename = rolname)",
  [role],
)
for (const { rolname } of unused.rows) {
  await db.query(`DROP ROLE ${rolname}`)
  console.log(`dropped the role ${rolname}`)
}
