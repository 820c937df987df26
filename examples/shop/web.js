// The shop's pages. A replica keeps nothing: orders are in PostgreSQL, and photos in an S3 bucket.
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { AwsClient } from 'aws4fetch'
import { WebSocketServer } from 'ws'
import { asShop } from './database.js'
import { connect } from './queue.js'

const greeting = 'Welcome to the shop'
const maxBody = 5 << 20

const page = readFileSync('page.html', 'utf8').replace('GREETING', greeting)
const db = asShop()
const queue = connect()
const bucket = new AwsClient({ service: 's3', accessKeyId: process.env.S3_KEY_ID, secretAccessKey: process.env.S3_SECRET })
const photoOf = (id) => `${process.env.S3_URL}/${id}`

// Each route returns a status, a body and its type.
const routes = {
  'GET /': () => [200, page, 'text/html'],
  'GET /health': async () => {
    await db.query('SELECT FROM orders LIMIT 1')
    return [200, 'ok']
  },
  'POST /orders': async (item) => {
    const { rows } = await db.query('INSERT INTO orders (item) VALUES ($1) RETURNING id', [item.toString()])
    await queue.rpush('orders', rows[0].id)
    return [201, String(rows[0].id)]
  },
  'GET /orders/ID': async (_, id) => {
    const { rows } = await db.query('SELECT * FROM orders WHERE id = $1', [id])
    return rows.length ? [200, JSON.stringify(rows[0]), 'application/json'] : [404, 'no such order']
  },
  'PUT /orders/ID/photo': async (body, id) => {
    const answer = await bucket.fetch(photoOf(id), { method: 'PUT', body })
    if (!answer.ok) throw new Error(`the bucket answers ${answer.status}`)
    return [201, 'stored']
  },
  'GET /orders/ID/photo': async (_, id) => {
    const answer = await bucket.fetch(photoOf(id))
    if (answer.status === 404) return [404, 'no photo']
    if (!answer.ok) throw new Error(`the bucket answers ${answer.status}`)
    return [200, Buffer.from(await answer.arrayBuffer()), 'image/jpeg']
  },
}

async function answer(request) {
  const [path] = request.url.split('?')
  const id = path.match(/\d{1,9}/)?.[0]
  const route = routes[`${request.method} ${path.replace(id, 'ID')}`]
  if (!route) return [404, 'no such page']
  if (request.headers['transfer-encoding'] || request.headers['content-length'] > maxBody) return [413, 'too large']
  try {
    return await route(await buffer(request), id)
  } catch (error) {
    console.error(`error in ${request.method} ${path}: ${error.message}`)
    return [500, 'sorry']
  }
}

const server = createServer({ keepAliveTimeout: 120_000 }, async (request, response) => {
  const [status, body, type = 'text/plain'] = await answer(request)
  response.writeHead(status, { 'Content-Type': type, 'X-Content-Type-Options': 'nosniff' }).end(body)
})

// Visitors of all replicas learn of each shipped order.
const live = new WebSocketServer({ server, path: '/live' })
live.on('connection', (socket) => socket.on('error', () => socket.terminate()))
const news = connect().on('message', (_, id) => live.clients.forEach((socket) => socket.send(id)))
await news.subscribe('shipped')

server.listen(8080)
process.on('SIGTERM', () => {
  live.clients.forEach((socket) => socket.close(1012)) // the page connects again
  server.close(() => process.exit())
})
