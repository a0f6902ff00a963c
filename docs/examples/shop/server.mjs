// A highly available server. docs/high-availability.md describes its routes and settings.
import { randomUUID } from 'node:crypto';
import fs from 'node:fs/promises';
import http from 'node:http';
import { buffer, json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const socketPath = process.env.SHOP_SOCKET ?? '/run/sotto-app/app.sock';
const store = process.env.SHOP_STORE ?? '/srv/shop'; // stands in for a shared database
const port = Number(process.env.SHOP_PORT ?? 8080);
const ttl = Number(process.env.SHOP_TTL ?? 10);
const maxAge = 120;

let stopping = false;
let cache = null; // a Map while there is a subscription
// The keys that are not yet published. The previous process may have crashed before it could
// publish, so the first message invalidates all keys.
const changed = new Set(['*']);

const now = () => performance.now() / 1000;

// Sends a request to sottod, and returns the response as a stream.
async function open(method, route, body, timeout) {
  const response = await new Promise((resolve, reject) => {
    const options = { socketPath, method, path: `/v1/${route}`, timeout, agent: false };
    const request = http.request(options, resolve).on('error', reject);
    request.on('timeout', () => request.destroy(new Error('sottod does not respond')));
    request.end(typeof body === 'object' ? JSON.stringify(body) : body);
  });
  if (response.statusCode === 200) return response;
  const { code, detail } = await json(response);
  throw Object.assign(new Error(`${code}: ${detail}`), { code });
}

async function call(method, route, body) {
  return (await json(await open(method, route, body, 10_000))).data;
}

function log(error) {
  console.error(error.message);
}

// Runs step until the server stops. It logs errors, except that another server leads.
async function repeat(step) {
  for (; !stopping; await sleep(50)) {
    try {
      await step();
    } catch (error) {
      if (error.code === 'LOCK_HELD') continue;
      log(error);
      await sleep(500);
    }
  }
}

async function requestLease(action, body) {
  const sent = now(); // the lease counts from the request, not from the response
  const { token, handle, valid_s } = await call('POST', `leases/${action}`, body);
  return { token, handle, renewal: sent + ttl / 5, deadline: sent + valid_s };
}

// Runs the job for as long as this process has the lease.
async function lead() {
  let lease = await requestLease('acquire', { name: 'shop-leader', ttl_s: ttl, wait_s: 1 });
  while (!stopping && lease.deadline - now() > 1) { // a job may take 1 s
    console.log(`job ran with token ${lease.token}`);
    await sleep(250);
    if (now() > lease.renewal) {
      lease = await requestLease('renew', { handle: lease.handle }).catch(() => lease);
    }
  }
  await call('POST', 'leases/release', { handle: lease.handle });
}

// Yields the frames of a subscription. A chunk can end anywhere in a frame.
async function* frames(stream) {
  let data = Buffer.alloc(0);
  for await (const chunk of stream) {
    data = Buffer.concat([data, chunk]);
    for (let newline; (newline = data.indexOf('\n')) >= 0;) {
      const [kind, , size] = data.toString('utf8', 0, newline).split(' ');
      const end = kind === 'message' ? newline + 1 + Number(size) : newline;
      if (end >= data.length) break;
      yield { kind, key: data.toString('utf8', newline + 1, end) };
      data = data.subarray(end + 1);
    }
  }
}

// Registers the service, and then applies invalidations until the connection ends.
async function connect() {
  await call('POST', 'services', { name: 'shop', port, check: { http: '/healthz' } });
  const stream = await open('GET', 'topics/shop-cache', undefined, 35_000);
  try {
    for await (const { kind, key } of frames(stream)) {
      if (kind === 'ready') cache = new Map();
      else if (kind === 'gap' || key === '*') cache?.clear();
      else if (kind === 'message') cache?.delete(key);
    }
  } finally {
    cache = null;
  }
}

// Sends the changed keys. After a failure, the next call sends the key again.
async function publish() {
  for (const key of [...changed]) {
    changed.delete(key);
    try {
      await call('POST', 'topics/shop-cache', key);
    } catch (error) {
      changed.add(key);
      throw error;
    }
  }
}

async function get(key) {
  const cached = cache?.get(key);
  if (cached && now() < cached.expiry) return `${await cached.value} (from the cache)\n`;
  // The cache holds the promise, so an invalidation also removes a read that is in progress.
  const value = fs.readFile(`${store}/${key}`);
  cache?.set(key, { value, expiry: now() + maxAge });
  value.catch(() => cache?.delete(key));
  return `${await value} (from the store)\n`;
}

async function put(key, value) {
  const staged = `${store}/.staged-${randomUUID()}`; // no reader may see a partial value
  await fs.writeFile(staged, value);
  await fs.rename(staged, `${store}/${key}`);
  cache?.delete(key);
  changed.add(key); // after the write, so that other servers reload the new value
}

async function serve(request) {
  const [path] = request.url.split('?');
  if (path === '/healthz') return [200];
  if (path === '/peers') {
    const peers = await call('GET', 'services?name=shop');
    return [200, peers.map((peer) => `${peer.member} ${peer.address} ${peer.port}\n`).join('')];
  }
  const key = path.match(/^\/items\/([\w-]{1,64})$/)?.[1];
  try {
    if (key && request.method === 'PUT') return [200, await put(key, await buffer(request))];
    if (key) return [200, await get(key)];
  } catch (error) {
    if (error.code !== 'ENOENT') throw error;
  }
  return [404, 'not found\n'];
}

const server = http.createServer(async (request, response) => {
  const [status, body] = await serve(request).catch((error) => [503, `${error.message}\n`]);
  response.writeHead(status).end(body);
}).listen(port);

for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => { stopping = true; });
repeat(connect);
await Promise.all([repeat(lead), repeat(publish)]);
await new Promise((resolve) => server.close(resolve));
await publish().catch(log);
process.exit();
