// Requests, and the WebSocket that keeps the page's data current across failovers.

const SILENCE_MS = 1400; // A server sends a heartbeat every 500 ms.
const ATTEMPT_MS = 250;
const PATIENT_ATTEMPT_MS = 2000; // after half a minute without a server
const OPEN_MS = 3000;
const [LOGGED_OUT, TOO_MANY] = [4401, 4429];

/** Send a request. The status is 0 if no answer of the console has arrived. A `signal` replaces the timeout. */
export async function request(method, path, body, timeoutMs = 30000, signal = AbortSignal.timeout(timeoutMs)) {
  try {
    const response = await fetch(path, {
      method,
      body: JSON.stringify(body),
      headers: { "Content-Type": "application/json", "X-OneZone-Console": "1" },
      cache: "no-store",
      signal,
    });
    return { ...(await response.json()), status: response.status, ok: response.ok };
  } catch {
    return { status: 0, ok: false, error: "The server does not answer" };
  }
}

export const socketUrl = (path) => new URL(path, location.href).href.replace(/^http/, "ws");

class Live {
  /** One of starting, logged-out, open and lost. */
  state = "starting";
  /** Whether the server has a leader. */
  isCurrent = true;
  /** The zone's level. */
  level = 0;
  /** Why the server refuses this page, if it does. */
  refusal = "";
  /** The latest { data } or { error } of each view, by name. */
  answers = {};
  /** Called when any of these has changed. */
  changed = () => {};
  #wanted = new Map();
  #views = {};
  #kept = {};
  #serial = 0;
  #socket = null;
  #deadline = 0;
  #lostAt = Date.now();
  #openedAt = 0;
  #triedAt = 0;
  #offset = 0;
  #logins = 0;

  constructor() {
    setInterval(() => this.#watch(), 100);
    // Most pages are loaded with a valid login, so the first attempt does not ask by HTTP.
    this.#open();
    this.#socket.onclose = (event) => (this.state === "starting" ? this.reset("starting") : this.#closed(event));
    this.want({});
  }

  /** Seconds since the epoch by the server's clock; up to a second early, and never late. */
  now = () => Math.floor((Date.now() + this.#offset) / 1000);

  /** Whether heartbeats arrive, and have not stopped since this value of Date.now(). */
  isOpenSince = (time) => this.state === "open" && this.#openedAt <= time;

  /** Follow these views on every page, in place of those that were kept before. No page waits for them. */
  keep(views) {
    this.#kept = views;
    this.want(this.#views);
  }

  /** Follow the account, the kept views and these, and no others. A changed query keeps its old answer until the new one. */
  want(views) {
    const queries = { account: { view: "account" }, ...views, ...this.#kept };
    this.#views = views;
    const before = this.#wanted;
    const entry = (name, text) =>
      before.get(name)?.text === text ? before.get(name) : { text, key: `${name} ${++this.#serial}` };
    const serial = this.#serial;
    this.#wanted = new Map(Object.entries(queries).map(([name, it]) => [name, entry(name, JSON.stringify(it))]));
    for (const name of before.keys()) if (!this.#wanted.has(name)) delete this.answers[name];
    if (serial !== this.#serial || before.size !== this.#wanted.size) this.#sendWanted();
  }

  /** Whether a view that is followed has no answer yet. */
  isWaiting = () => [...this.#wanted].some(([name, { key }]) => !this.#kept[name] && this.answers[name]?.key !== key);

  /** Start over, after logging in or out. */
  reset(state) {
    this.#drop();
    this.#logins++;
    this.#triedAt = 0;
    Object.assign(this, { state, answers: {}, refusal: "" });
    this.#watch();
    this.changed();
  }

  #sendWanted() {
    if (this.#socket?.readyState !== WebSocket.OPEN) return;
    const entries = [...this.#wanted.values()].map(({ key, text }) => [key, JSON.parse(text)]);
    this.#socket.send(JSON.stringify(Object.fromEntries(entries)));
  }

  #watch() {
    if (this.#socket && Date.now() > this.#deadline) this.#lose();
    const isPatient = this.refusal || Date.now() - this.#lostAt > 30000;
    const isDue = Date.now() - this.#triedAt >= (isPatient ? PATIENT_ATTEMPT_MS : ATTEMPT_MS);
    if (!this.#socket && this.state !== "logged-out" && isDue) this.#attempt();
  }

  // Browsers delay WebSockets after failures, and hide why one was refused: ask by HTTP first.
  // Attempts overlap, so that one that went to a dead server holds up nothing.
  async #attempt() {
    this.#triedAt = Date.now();
    const logins = this.#logins;
    const answer = await request("GET", "session", undefined, SILENCE_MS);
    if (this.#socket || logins !== this.#logins) return;
    if (answer.status === 401) this.reset("logged-out");
    else if (answer.ok) this.#open();
    else this.#lose(answer.status ? answer.error : "");
  }

  #open() {
    this.#deadline = Date.now() + OPEN_MS;
    const socket = (this.#socket = new WebSocket(socketUrl("live")));
    socket.onopen = () => this.#sendWanted();
    socket.onmessage = (event) => this.#receive(JSON.parse(event.data));
    socket.onclose = (event) => this.#closed(event);
  }

  #closed({ code, reason }) {
    if (code === LOGGED_OUT) this.reset("logged-out");
    else this.#lose(code === TOO_MANY ? reason : "");
  }

  #receive(message) {
    this.#deadline = Date.now() + SILENCE_MS;
    if (message.key) {
      const [name] = message.key.split(" ");
      if (this.#wanted.get(name)?.key !== message.key) return;
      this.answers[name] = message;
    } else {
      if (this.state !== "open") this.#openedAt = Date.now();
      const isNew = this.state !== "open" || this.isCurrent !== message.is_current;
      Object.assign(this, { state: "open", isCurrent: message.is_current, level: message.level, refusal: "" });
      this.#offset = message.now * 1000 - Date.now();
      if (!isNew && message.now % 2) return; // Ages on the page advance every other second.
    }
    this.changed();
  }

  #lose(refusal = "") {
    this.#drop();
    if (this.state !== "lost") this.#lostAt = Date.now();
    Object.assign(this, { state: "lost", refusal });
    this.changed();
  }

  #drop() {
    if (!this.#socket) return;
    Object.assign(this.#socket, { onopen: null, onmessage: null, onclose: null }).close();
    this.#socket = null;
  }
}

/** It connects while the other modules are still being loaded. */
export const live = new Live();
