// Ships the orders. An order stays in the queue until it is shipped, so a worker may stop at any time.
import { asShop } from './database.js'
import { connect } from './queue.js'

const db = asShop()
const queue = connect()
process.on('SIGTERM', () => process.exit())

for (;;) {
  const id = await queue.blmove('orders', 'orders', 'LEFT', 'LEFT', 0)
  await db.query('UPDATE orders SET shipped = now() WHERE id = $1 AND shipped IS NULL', [id])
  await queue.multi().lrem('orders', 1, id).publish('shipped', id).exec()
}
