// Follows the tasks of submitted forms until they end, and shows the state of a task.

import { notice } from "./actions.js";
import { live } from "./connection.js";
import { h } from "./dom.js";
import { duration } from "./format.js";
import { badge, muted } from "./widgets.js";

/**
 * @typedef {{ status: string, reason?: string, percent?: number | null, since?: number | null, seconds?: number | null }} Task
 * @typedef {{ tasks: Record<string, Task>, horizon: string, serial?: number }} Submitted
 */

/** Submits within this time share one change of the subscription. */
const BATCH_MS = 50;
const STORAGE_PREFIX = "task ";

/** @type {Record<string, [string, string]>} The tone and the word of each status. */
const STATUSES = {
  queued: ["info", "Queued"],
  running: ["info", "Running"],
  done: ["good", "Done"],
  partial: ["warn", "Partly done"],
  cancelled: ["plain", "Cancelled"],
  failed: ["bad", "Failed"],
  refused: ["warn", "Refused"],
  accepted: ["plain", "Accepted"],
};

/** @param {Task} task */
export const isUnfinished = ({ status }) => status === "queued" || status === "running";

/** @param {Task} task */
export const toneAndWord = ({ status }) => STATUSES[status] ?? STATUSES.accepted;

/** Format seconds with up to two units, as in "1 min 59 s". @param {number} seconds */
function span(seconds) {
  const [unit, smaller] = [[86400, 3600], [3600, 60], [60, 1]].find(([length]) => seconds >= length) ?? [1, 1];
  return seconds % unit >= smaller ? `${duration(seconds)} ${duration(seconds % unit)}` : duration(seconds);
}

/** Return how long a task has taken, as in "for 3 s", "in 3 s" or "after 3 s"; "" if that is unknown. @param {Task} task */
function timing({ status, since, seconds }) {
  if (since) return `for ${span(live.now() - since)}`;
  if (typeof seconds !== "number") return "";
  return seconds ? `${status === "done" ? "in" : "after"} ${span(seconds)}` : "within 1 s";
}

/** Return a task's status and duration, as in "Done in 3 s". @param {Task} task */
export const taskSummary = (task) => `${toneAndWord(task)[1]} ${timing(task)}`.trim();

/** @param {Task} task */
const progressBar = ({ percent }) => typeof percent === "number" && h("progress.task", { value: percent, max: 100, "aria-label": "Progress" });

/** Return the content of a table's cell: status, duration, and progress or cause. @param {Task} task */
export const taskResult = (task) => [badge(...toneAndWord(task)), " ", muted(timing(task)), progressBar(task), task.reason && h("small.note.whole", task.reason)];

/** @type {Map<string, { serial: number, changed: (task: Task) => void }>} The followed submits, by idempotency key. */
const followed = new Map();
let lastSerial = 0;
let batch = 0;
let isRestored = false;

/** Subscribe to the tasks of all followed submits, or unsubscribe if there are none. */
function subscribe() {
  if (batch) return;
  batch = setTimeout(() => {
    batch = 0;
    const [oldest] = [...followed.keys()].sort();
    live.keep(oldest ? { submitted: { view: "submitted", search: oldest, offset: lastSerial } } : {});
  }, BATCH_MS);
}

/**
 * Call `changed` with the state of a successful submit's task, until it has ended.
 * @param {{ key: string }} answer
 * @param {(task: Task) => void} changed
 */
export function followTask({ key }, changed) {
  followed.set(key, { serial: ++lastSerial, changed });
  subscribe();
}

/** @param {string} key */
function unfollow(key) {
  followed.delete(key);
  sessionStorage.removeItem(STORAGE_PREFIX + key);
  subscribe();
}

/** Pass the latest states to the followers of tasks. Call it whenever the live data changes. */
export function updateTasks() {
  if (!isRestored && userName()) restoreNotices();
  const submitted = /** @type {Record<string, { data?: Submitted }>} */ (live.answers).submitted?.data;
  for (const [key, { serial, changed }] of followed) {
    if (live.state === "logged-out") unfollow(key);
    // An answer to an earlier query may lack this submit, which would then pass for done.
    else if (submitted && serial <= (submitted.serial ?? 0)) {
      const task = submitted.tasks[key] ?? { status: key > submitted.horizon ? "done" : "accepted" };
      if (!isUnfinished(task)) unfollow(key);
      changed(task);
    }
  }
}

/**
 * Show a notice that follows a successful submit's task. A dismissed one returns only if the task fails.
 * @param {string} title
 * @param {{ key: string, notes: string[], at_best?: string }} answer
 */
export function taskNotice(title, { key, notes, at_best }) {
  const tone = notes.length ? "warn" : "info following";
  const pending = notice(tone, title, "Accepted.", ...notes);
  sessionStorage.setItem(STORAGE_PREFIX + key, JSON.stringify([userName(), title, { notes, at_best }]));
  followTask({ key }, (state) => {
    const task = at_best && state.status === "done" ? { status: at_best } : state;
    const summary = `${taskSummary(task)}.`;
    // Screen readers announce the end, but not each second before it.
    if (isUnfinished(task)) return pending.show(tone, title, h("span", { "aria-live": "off" }, summary, " ", task.reason, progressBar(task)), ...notes);
    const hasFailed = task.status === "failed";
    if (hasFailed || pending.isShown()) notice(notes.length && !hasFailed ? "warn" : toneAndWord(task)[0], title, summary, task.reason, ...notes);
    pending.remove();
  });
}

const userName = () => /** @type {Record<string, { data?: { user: string } }>} */ (live.answers).account?.data?.user;

/** Show the notices that this user was following before the page was reloaded, and forget those of others. */
function restoreNotices() {
  isRestored = true;
  for (const name of Object.keys(sessionStorage).filter((stored) => stored.startsWith(STORAGE_PREFIX)).sort()) {
    const [user, title, answer] = JSON.parse(sessionStorage.getItem(name) ?? "[]");
    if (user === userName()) taskNotice(title, { ...answer, key: name.slice(STORAGE_PREFIX.length) });
    else sessionStorage.removeItem(name);
  }
}
