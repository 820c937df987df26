// Shows the view at the browser's address and keeps it current. The server renders all views:
// see live.go.

const silence = 8000; // ms without data after which the connection counts as lost
const retry = 1000; // ms
const maxLines = 2000; // of a log

const [view, summary, live, lost, notice] = ['view', 'summary', 'live', 'lost', 'notice'].map(id => document.getElementById(id));
let following = new AbortController();
let refusal = ''; // why the last sign-in has failed
let heard = null; // time of the last message
let arrive = null; // runs once the view at a new address is shown
const marks = new Map(); // see markLog

// Calls

function request(path, options, headers) {
  return fetch(path, {...options, headers: {...headers, Authorization: `Bearer ${localStorage.token ?? ''}`}});
}

async function post(path, fields, advice) {
  try {
    return await (await request(path, {method: 'POST', body: new URLSearchParams(fields)})).json();
  } catch {
    return {error: `orch did not answer: ${advice}`};
  }
}

// messages yields the lines of a stream as objects. It calls alive whenever data arrive: on a slow
// network one line can take long.
async function* messages(response, alive) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; ;) {
    const {value, done} = await reader.read();
    if (done) return;
    alive();
    const lines = (rest + value).split('\n');
    rest = lines.pop();
    yield* joinLogLines(lines.map(line => JSON.parse(line)));
  }
}

// joinLogLines makes one message of neighbouring messages with log lines. Each message costs a layout of the
// whole log, so a slow browser would otherwise fall ever further behind.
function joinLogLines(arrived) {
  const joined = [];
  for (const message of arrived) {
    if (message.lines && joined.at(-1)?.lines) joined.at(-1).lines += message.lines;
    else joined.push(message);
  }
  return joined;
}

// follow shows the view at the address until it is called again. A hidden or paused page takes only
// the first message: browsers allow few connections to one server.
async function follow() {
  following.abort();
  const {signal} = following = new AbortController();
  while (!signal.aborted) {
    const attempt = new AbortController();
    signal.onabort = () => attempt.abort();
    let watchdog;
    const alive = () => {
      clearTimeout(watchdog);
      watchdog = setTimeout(signal.onabort, silence);
    };
    alive();
    let why = 'orch does not answer';
    try {
      const response = await request(`/api/view${location.pathname}${location.search}`, {signal: attempt.signal}, {'Last-Line': lastLine()});
      if (response.status === 401) return showSignedOut();
      document.querySelectorAll('#log :is(.end, .notice)').forEach(line => line.remove()); // they come again if they still apply
      markLog();
      for await (const message of messages(response, alive)) {
        if (signal.aborted) return;
        if (message.error) {
          why = message.error;
          break;
        }
        show(message);
        if (document.hidden || !isLive()) return;
      }
    } catch {
      // The connection has ended, and why says so.
    } finally {
      clearTimeout(watchdog);
      attempt.abort();
    }
    if (signal.aborted) return;
    if (shownAddress !== address()) showNotLoaded();
    const age = heard ? ` This is the state of ${heard.toLocaleTimeString()}.` : '';
    setText(lost, `No connection: ${why}.${age} Trying again…`);
    await new Promise(resolve => setTimeout(resolve, retry));
  }
}

// lastLine returns the time after which a log continues.
const lastLine = () => [...document.querySelectorAll('#log time')].at(-1)?.dateTime ?? '';

// markLog notes the time of the last line of each task's output, and how many lines have that time. The server
// begins a little before lastLine, because the clocks of the nodes differ.
function markLog() {
  marks.clear();
  for (const {dataset: {output, at}} of document.querySelectorAll('#log [data-at]')) {
    const mark = marks.get(output);
    marks.set(output, {at: BigInt(at), count: mark?.at === BigInt(at) ? mark.count + 1 : 1});
  }
}

// isShown reports whether a line that arrives is at or before its mark.
function isShown({dataset: {output, at}}) {
  const mark = marks.get(output);
  if (mark && (BigInt(at) < mark.at || BigInt(at) === mark.at && mark.count-- > 0)) return true;
  marks.delete(output);
  return false;
}

const isLive = () => live.getAttribute('aria-pressed') === 'true';

// The document

function show(message) {
  const before = heard;
  heard = new Date();
  if (before?.toDateString() !== heard.toDateString()) writeTimes(view); // yesterday's times get their date
  refusal = '';
  if (!message.lines) setText(lost, message.alarm ?? '');
  if (message.header) patch(summary, parse(message.header));
  if (message.view) {
    document.title = message.title;
    patch(view, allowBreaks(labelCells(parse(message.view))));
    shownAddress = address();
    arrive?.();
    arrive = null;
    restoreScroll();
  }
  if (message.lines) appendLines(parse(message.lines));
}

// showNotLoaded removes the view of another address.
function showNotLoaded() {
  document.title = 'Not loaded · orch';
  heard = null;
  shownAddress = '';
  patch(view, document.getElementById('not-loaded').content.cloneNode(true));
}

function showSignedOut() {
  document.title = 'Sign in · orch';
  summary.replaceChildren();
  setText(lost, '');
  view.replaceChildren(document.getElementById('signed-out').content.cloneNode(true));
  setText(view.querySelector('.refusal'), refusal);
}

// setText shows a message, with its commands as code. It leaves an equal text alone, so that screen readers do
// not repeat it.
function setText(element, text) {
  if (element.textContent === plain(text)) return;
  const code = textContent => Object.assign(document.createElement('code'), {textContent});
  element.replaceChildren(...text.split(command).map((part, i) => i % 2 ? code(part) : part).filter(part => part !== ''));
}

const command = /`([^`\n]+)`/; // as in templates.go
const plain = text => text.split(command).join('');

// parse returns the nodes of rendered HTML.
function parse(html) {
  const template = document.createElement('template');
  template.innerHTML = html;
  writeTimes(template.content);
  return template.content;
}

// labelCells gives each cell with content the heading of its column. Narrow screens show it in the cell.
function labelCells(parent) {
  for (const cell of parent.querySelectorAll('td:not(:empty)')) {
    cell.dataset.label = cell.closest('table').rows[0].cells[cell.cellIndex].textContent;
  }
  return parent;
}

// allowBreaks lets long names wrap after their separators, such as _ and /. Short names stay whole.
// Only 32 characters without a separator, as in a digest, may break anywhere else.
function allowBreaks(parent) {
  const texts = [];
  for (const walker = document.createTreeWalker(parent, NodeFilter.SHOW_TEXT); walker.nextNode();) texts.push(walker.currentNode);
  for (const text of texts.filter(text => !text.parentElement?.closest('option, svg'))) {
    if (!/\S{21}/.test(text.data)) continue;
    const parts = text.data.replace(/\S{21,}/g, name => name.replace(/(?<=[\p{L}\d])[_./:@=,]+|[^_./:@=,-]{32}/gu, '$&\0')).split('\0');
    const span = document.createElement('span');
    span.append(...parts.flatMap(part => [document.createElement('wbr'), part]).slice(1));
    text.replaceWith(span);
  }
  return parent;
}

// writeTimes fills in the text of times, in the browser's zone.
function writeTimes(parent) {
  const today = new Date().toDateString();
  for (const time of parent.querySelectorAll('time')) {
    const at = new Date(time.dateTime);
    time.textContent = (time.matches('.day') ? day : at.toDateString() === today ? clock : calendar).format(at);
    time.title = exact.format(at);
  }
}

const clock = new Intl.DateTimeFormat(undefined, {timeStyle: 'medium', hourCycle: 'h23'});
const calendar = new Intl.DateTimeFormat(undefined, {month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', hourCycle: 'h23'});
const day = new Intl.DateTimeFormat(undefined, {dateStyle: 'medium'});
const exact = new Intl.DateTimeFormat(undefined, {dateStyle: 'medium', timeStyle: 'long'});

// patch makes the children of an element equal to those of another. It keeps the nodes that stay, and
// with them the focus, the selection and what was typed. Nodes are matched by their id or data-key.
function patch(element, wanted) {
  const key = node => node.nodeName + (node.getAttribute?.('id') ?? node.dataset?.key ?? '');
  const unused = new Map();
  for (const node of element.childNodes) unused.get(key(node))?.push(node) ?? unused.set(key(node), [node]);
  const nodes = [...wanted.childNodes].map(next => {
    const node = unused.get(key(next))?.shift();
    if (node) update(node, next);
    return node ?? next;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  const focused = document.activeElement;
  nodes.forEach((node, i) => node === element.childNodes[i] || element.insertBefore(node, element.childNodes[i] ?? null));
  if (focused !== document.activeElement) focused.focus({preventScroll: true}); // its row has moved
}

function update(node, next) {
  if (node.isEqualNode(next)) return;
  if (node.nodeType !== Node.ELEMENT_NODE) {
    node.nodeValue = next.nodeValue;
    return;
  }
  for (const name of node.getAttributeNames()) next.hasAttribute(name) || node.removeAttribute(name);
  for (const {name, value} of next.attributes) node.getAttribute(name) === value || node.setAttribute(name, value);
  if (node.id !== 'log') patch(node, next);
}

// appendLines scrolls with the new lines, unless the visitor has scrolled up.
function appendLines(lines) {
  const log = document.getElementById('log');
  const atEnd = log.scrollTop + log.clientHeight >= log.scrollHeight - 24;
  log.append(...[...lines.children].filter(line => !isShown(line)));
  while (log.childElementCount > maxLines) log.firstElementChild.remove();
  if (atEnd) log.scrollTop = log.scrollHeight;
}

let noticeTimer;
function tell({done, error, warnings = []}) {
  setText(notice, [error ?? done ?? '', ...warnings.map(text => `Warning: ${text}`)].join('\n'));
  notice.className = error ? 'bad' : '';
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => notice.replaceChildren(), error || warnings.length ? 15000 : 5000);
}

// Navigation

const address = () => location.pathname + location.search;
let shownAddress = ''; // of the view; empty: there is none
let shownPath = location.pathname;

// The browser would restore a scroll position too early, before its view has arrived.
history.scrollRestoration = 'manual';
const positions = new Map(); // by the state of an entry in the history
let entry = null; // that state, for the view that is shown
let wantedScroll = null;

// restoreScroll goes to the wanted position. A view that is still incomplete may be too short, so it tries
// again with each rendering, until the visitor acts.
function restoreScroll() {
  if (wantedScroll === null) return;
  scrollTo(0, wantedScroll);
  if (scrollY >= wantedScroll - 1) wantedScroll = null;
}

for (const type of ['wheel', 'keydown', 'pointerdown']) addEventListener(type, () => wantedScroll = null, {passive: true});

// open shows the view at the address. A link to the page may have a code for signing in.
async function open() {
  if (shownAddress) positions.set(entry, scrollY);
  const code = new URLSearchParams(location.hash.slice(1)).get('code');
  if (code) {
    history.replaceState(null, '', address());
    const {token, error} = await post('/api/sign-in', {code}, 'open the link again');
    if (token) localStorage.token = token;
    refusal = error ?? '';
  }
  if (history.state === null) history.replaceState(Math.random(), '');
  document.getElementById('log')?.replaceChildren();
  const section = '/' + location.pathname.split('/')[1].replace('tasks', 'services');
  for (const a of document.querySelectorAll('nav a')) a.ariaCurrent = a.pathname === section ? 'page' : null;
  const hadFocus = document.activeElement !== document.body;
  arrive = () => {
    view.querySelectorAll('form').forEach(form => form.reset()); // the address has the values now
    const moved = shownPath !== location.pathname;
    shownPath = location.pathname;
    entry = history.state;
    wantedScroll = positions.get(entry) ?? (moved ? 0 : null);
    if (moved || (hadFocus && document.activeElement === document.body)) view.focus({preventScroll: true});
  };
  setLive(true);
}

function go(to) {
  history.pushState(null, '', to);
  open();
}

function setLive(on) {
  live.setAttribute('aria-pressed', on);
  if (on) return follow();
  following.abort();
  setText(lost, ''); // nothing tries again
}

// resume connects again, unless the page is paused.
const resume = () => isLive() && follow();

document.addEventListener('click', async event => {
  const a = event.target.closest('a');
  const to = a && new URL(a.getAttribute('href'), location); // a link in a picture has no origin
  if (a?.matches('.skip')) {
    event.preventDefault();
    view.focus();
  } else if (to?.origin === location.origin && !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey)) {
    event.preventDefault();
    go(to);
  } else if (event.target === live) {
    setLive(!isLive());
  } else if (event.target.id === 'sign-out') {
    tell(await post('/api/sign-out', {}, 'only this browser has forgotten the session'));
    localStorage.removeItem('token');
    open();
  }
});

function ask(question) {
  const confirmed = confirm(plain(question));
  resume(); // scripts stand still during a question, and the watchdog would take that for silence
  return confirmed;
}

document.addEventListener('submit', async event => {
  event.preventDefault();
  const form = event.target;
  const fields = [...new FormData(form)].filter(([, value]) => value !== '');
  if (form.method === 'get') return go(fields.length ? `?${new URLSearchParams(fields)}` : location.pathname);
  const question = Number(form.elements.replicas?.value) > 0 ? '' : form.dataset.confirm;
  if (question && !ask(question)) return form.reset();
  const {then} = form.dataset;
  const send = extra => post(form.action, [...fields, ...extra], 'check whether the change was made');
  let result = await send([]);
  if (result.accept && ask(`${result.error}\n\nAccept ${result.accept} now?`)) result = await send([['accept', result.accept]]);
  tell(result);
  form.reset();
  if (then && result.done) go(then);
  else if (!isLive()) setLive(true); // the result takes a while, and a paused page would contradict the notice
});

document.addEventListener('visibilitychange', () => document.hidden || resume());
addEventListener('storage', resume); // another tab has signed in or out
addEventListener('popstate', open);
open();
