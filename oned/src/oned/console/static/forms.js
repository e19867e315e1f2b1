// Shows the server's forms, with what a submit would do, and submits each exactly once.

import { notice } from "./actions.js";
import { live, request } from "./connection.js";
import { drawConflict, drawField, valuesOf } from "./controls.js";
import { timeZone } from "./daytime.js";
import { h, patch } from "./dom.js";
import { MB, bytes, count } from "./format.js";
import { CHECKING, SLOW_MS, isUnreachable, requestPreview, withWaitingDialog } from "./previews.js";
import { drawResults } from "./results.js";
import { taskNotice } from "./tasks.js";
import { meter } from "./widgets.js";

const TYPING_MS = 250;
const DOUBLE_CLICK_MS = 500;
/** A refused form is checked again after a pause, which grows while the refusal lasts. */
const RECHECK_MS = 2000;
const RECHECK_MAX_MS = 15000;
const RECHECK_GROWTH = 1.2;
const RESEND_PAUSE_MS = 400;
const ANSWER_MS = 15000;
const POLL_MS = 100;
/** After this long nothing is sent again: nobody expects a VM to stop minutes after the click. */
const RESEND_MS = 30000;
const INQUIRY_MS = 600000;
/** The name in `seen` for the digest of the shown result. The server blames this field if the result is another now. */
const RESULT = "#result";
const RESULT_CHANGED = { field: RESULT, text: "The result changed while the form was open, so nothing was done. Check it, and submit again." };

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const filled = ({ form, id, ids, item, values = {}, seen }) => ({
  form, id, ids, item,
  seen: { ...seen, "#zone": timeZone() },
  values: Object.fromEntries(Object.entries(values).map(([name, value]) => [name, String(value)])),
});

/** Resolves to a form's title, fields, warning, notes and quotas, and its refusal if it has one. It gives up once `isWanted()` is false. */
export async function describe(target, isWanted = () => true) {
  const answer = await requestPreview(filled(target), isWanted);
  return answer.ok ? answer : { title: "Not available", fields: [], notes: [], quotas: [], isMissing: true, refusal: { text: answer.error } };
}

/** Post a submit. It is given up at the timeout, or once the page's heartbeats have stopped and resumed, as they do at a new leader. */
async function sendOnce(body, timeoutMs) {
  const [controller, sent] = [new AbortController(), Date.now()];
  const poll = setInterval(() => {
    const hasReconnected = live.state === "open" && !live.isOpenSince(sent);
    if (hasReconnected || Date.now() - sent > timeoutMs) controller.abort();
  }, POLL_MS);
  const answer = await request("POST", "submit", body, undefined, controller.signal);
  clearInterval(poll);
  return answer;
}

/**
 * Carry out a form, also across a failover. Resolves to { ok, id, notes, key } or { error, field, is_unknown }.
 * `waiting(text)` is told why it takes longer.
 */
export async function submit(target, waiting = () => {}) {
  const random = [...crypto.getRandomValues(new Uint8Array(8))].map((it) => it.toString(16).padStart(2, "0")).join("");
  const [key, started] = [`${live.now()}-${random}`, Date.now()];
  let mayBeDone = false;
  for (;;) {
    const elapsed = Date.now() - started;
    const attempt = !mayBeDone ? "first" : elapsed < RESEND_MS ? "repeat" : "inquiry";
    const answer = await sendOnce({ ...filled(target), key, level: live.level, attempt }, target.answerMs ?? ANSWER_MS);
    if (answer.ok && !answer.error) return { ...answer, key };
    const canRetry = answer.can_retry || isUnreachable(answer);
    if (!canRetry) return { ...answer, ok: false, is_unknown: answer.is_unknown || (mayBeDone && !answer.ok) };
    mayBeDone ||= answer.is_unknown || answer.status === 0;
    if (Date.now() - started > (mayBeDone ? INQUIRY_MS : RESEND_MS)) return { ...answer, ok: false, is_unknown: mayBeDone };
    waiting(mayBeDone ? "The answer was lost. Finding out what happened; nothing is done twice." : "Waiting for the zone to have a leader…");
    await pause(RESEND_PAUSE_MS);
  }
}

/** Submit with a notice of the outcome. `isShown(answer)` says that the form shows a refusal itself. */
async function run(title, target, { waiting, isShown } = {}) {
  let pending;
  const answer = await submit(target, (text) => {
    pending ??= notice("warn", title);
    pending.show("warn", title, text);
    waiting?.(text);
  });
  pending?.remove();
  if (answer.ok) (target.announce ?? taskNotice)(title, answer);
  else if (!isShown?.()) notice("bad", title, answer.is_unknown && "The outcome is unknown.", answer.error);
  return answer;
}

function quota({ name, holder, is_size, used, more, limit }) {
  const amount = (number) => (is_size ? bytes(number * MB) : count(number));
  const after = limit === null ? h("small", "no limit") : meter(used + more, limit, `${amount(used + more)} of ${holder} ${amount(limit)}`);
  return h("li", { "data-key": name }, h("span", name.charAt(0).toUpperCase() + name.slice(1)), h("b", `+${amount(more)}`), after);
}

/** Choose an object that the field may not list yet. The form's next preview brings its name. */
export function chooseNew(select, id) {
  select.append(h("option", { value: id, "data-key": id }));
  select.value = id;
  select.dispatchEvent(new Event("input", { bubbles: true }));
}

/** The form's answer "a new group" opens the dialog for one, and is then replaced by that group. */
async function addGroup({ target: select }) {
  if (select.name !== "SECURITY_GROUP" || select.value !== "new") return;
  const answer = await openForm({ form: "secgroup-create-ssh" });
  if (answer?.ok) chooseNew(select, answer.id);
}

let serial = 0;

/**
 * A form element that keeps itself current. `ended(answer, files)` follows a success; `cancel` adds a button.
 * `prepare(say)` resolves to further values before the submit, or to null; `say(text)` returns whether the form is still open.
 */
function mount(target, described, { subject, ended, cancel, prepare }) {
  const [element, prefix] = [h("form.generated", { novalidate: true, onchange: addGroup }), `form${++serial}`];
  /** What each field showed when the user first changed it; and of stored fields, what the user knows the object to have. */
  const [touched, seen] = [new Map(), new Map()];
  let [shown, refusal, status, answered] = [described, described.refusal, "", target];
  let [isSending, isOutdated, typing, recheck] = [false, false, 0, 0];
  /** The promise of the refresh in flight, or null. */
  let refreshing = null;
  let isSlow = false;
  /** The fingerprints of the disks, snapshots and other parts as the user first saw them. Another part may get the same ID. */
  let parts = { ...described.parts, ...target.seen };
  /** Why the last refresh got no preview, or "". */
  let previewError = "";
  const isOpen = () => element.isConnected;
  const title = () => [shown.title, subject].filter(Boolean).join(": ");
  const values = (fields) => valuesOf(element, fields);
  const isStale = ({ name, value }) => seen.has(name) && seen.get(name) !== value;
  const forget = (name) => [touched, seen].forEach((it) => it.delete(name));
  const controlOf = (name) => [...element.querySelectorAll("[name]")].find((it) => it.name === name);

  /** The user keeps their own answer to a field that has changed meanwhile, or else takes the new value. */
  function settle({ name, value }, keepsOwn) {
    if (keepsOwn) seen.set(name, value);
    else {
      forget(name);
      controlOf(name).closest(".field").remove(); // A control that was typed in ignores its new value.
    }
    refusal = null;
    draw();
    controlOf(name).focus();
    refresh();
  }

  function draw() {
    const { fields, warning, notes, quotas } = shown;
    const explained = { "aria-describedby": `${prefix}-warning ${prefix}-problem` };
    const visible = fields.filter((it) => it.control !== "hidden");
    const blamed = visible.find((it) => it.name === refusal?.field);
    const isBlocked = shown.refusal && !visible.length;
    const sections = [...new Set(fields.map((it) => it.section))].map((section) =>
      h(section ? "fieldset" : "div.fields", { "data-key": section }, section && h("legend", section),
        fields.filter((it) => it.section === section).map((it) =>
          drawField({ ...it, value: String(target.values?.[it.name] ?? touched.get(it.name) ?? it.value) }, prefix,
            isStale(it) ? "This was changed while the form was open." : it === blamed && refusal.text,
            isStale(it) && drawConflict(it, (keepsOwn) => settle(it, keepsOwn))))));
    patch(element,
      cancel && h("h2", title()),
      sections,
      warning && !isBlocked && h(visible.length ? "p.callout.warn" : "p", { id: `${prefix}-warning`, "data-key": "warning" }, warning),
      !isBlocked && notes.map((note) => h("p.callout.info", { "data-key": "note" }, note)),
      drawResults(shown),
      quotas.length > 0 && h("section.quota", h("h3", "Quota that this uses"), h("ul", quotas.map(quota))),
      h("p.problem", { id: `${prefix}-problem`, "data-key": "problem", role: "alert" }, previewError || (!blamed && refusal?.text)),
      h("p.muted.status", { "data-key": "status", role: "status" }, isSlow ? CHECKING : status),
      h("div.buttons", { "data-key": "buttons" },
        cancel && h("button", { type: "button", autofocus: !visible.length, onclick: cancel, ...explained }, isBlocked || isSending ? "Close" : "Cancel"),
        !isBlocked && h(`button.${warning ? "danger" : "primary"}`, { "aria-disabled": isSending && "true", ...explained }, shown.title)));
  }

  /** Resolves once the preview fits the present answers, or has failed. A request in flight is awaited first. */
  function refresh(recheckMs = RECHECK_MS) {
    isOutdated = true;
    refreshing ??= refreshUntilCurrent().finally(() => {
      refreshing = null;
      scheduleRecheck(recheckMs);
    });
    return refreshing;
  }

  async function refreshUntilCurrent() {
    const sign = setTimeout(() => {
      isSlow = true;
      draw();
    }, SLOW_MS);
    while (isOutdated && isOpen()) {
      clearTimeout(typing);
      isOutdated = false;
      await loadPreview();
    }
    clearTimeout(sign);
    isSlow = false;
    draw();
  }

  /** Refresh after a pause if the form is refused: the obstacle may pass, as when the VM's last operation ends. */
  function scheduleRecheck(pauseMs) {
    clearTimeout(recheck);
    recheck = setTimeout(() => {
      if (!isOpen() || refreshing) return;
      const mayPass = previewError || (refusal && refusal === shown.refusal && !refusal.field);
      if (mayPass && !isSending && !document.hidden && live.state === "open") refresh(Math.min(RECHECK_GROWTH * pauseMs, RECHECK_MAX_MS));
      else scheduleRecheck(RECHECK_MS);
    }, pauseMs);
  }

  /** Request the preview of the present answers, and keep it unless they have changed meanwhile. */
  async function loadPreview() {
    const given = values(shown.fields.filter((it) => touched.has(it.name) && it.control !== "password"));
    const question = { ...target, values: { ...target.values, ...given }, seen: { ...parts, ...Object.fromEntries(seen) } };
    const answer = await describe(question, isOpen);
    parts = { ...answer.parts, ...parts };
    // A field's value also follows the user's other answers, such as a quota's datastore. Asking with the former ones tells which it was.
    const moved = answer.fields.filter((it) => isStale(it) && !shown.fields.some((old) => old.name === it.name && isStale(old)));
    const former = moved.length ? (await describe(answered, isOpen)).fields : [];
    previewError = answer.isMissing ? answer.refusal.text : "";
    if (isOutdated || answer.isMissing) return;
    for (const { name, value } of moved) if (former.some((it) => it.name === name && !isStale(it))) seen.set(name, value);
    [refusal, answered] = [answer.refusal, question];
    if (answer.fields.length || !shown.fields.length) shown = answer; // A passing refusal must not take away what was typed.
    for (const name of touched.keys()) if (!shown.fields.some((it) => it.name === name)) forget(name);
  }

  /**
   * Resolves to whether the result has changed for another reason than the user's latest answers.
   * `question` has the former answers, and `digest` is that of their result, if they had one.
   */
  async function hasResultChanged(question, digest) {
    if (!digest || !shown.digest || shown.digest === digest) return false;
    return (await describe(question, isOpen)).digest !== digest;
  }

  element.addEventListener("input", ({ target: { name, tagName, type } }) => {
    const field = shown.fields.find((it) => it.name === name);
    if (field && !touched.has(name)) {
      touched.set(name, field.value);
      if (field.is_stored) seen.set(name, field.value);
    }
    isOutdated = true;
    clearTimeout(typing);
    if (!isSending) typing = setTimeout(refresh, tagName === "SELECT" || type === "checkbox" ? 0 : TYPING_MS);
  });

  element.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (isSending) return;
    clearTimeout(typing);
    isSending = true;
    const wasHarmless = !shown.warning;
    const read = { question: answered, digest: shown.digest };
    // The last change may bring other fields, or a warning to read first.
    if (isOutdated || previewError) refresh();
    await refreshing;
    const isUnseen = await hasResultChanged(read.question, read.digest);
    if (isUnseen) refusal = RESULT_CHANGED;
    if (!element.isConnected || previewError || isUnseen || (wasHarmless && shown.warning) || shown.fields.some(isStale)) {
      isSending = false;
      draw();
      return element.querySelector("[aria-invalid]")?.focus();
    }
    refusal = null;
    const files = Object.fromEntries([...element.querySelectorAll("[type=file]")].map((it) => [it.name, it.files[0]]));
    const given = values(shown.fields.filter((it) => !it.is_stored || touched.has(it.name) || it.name in (target.values ?? {})));
    draw();
    const waiting = (text) => {
      status = text;
      draw();
      return element.isConnected;
    };
    const prepared = prepare ? await prepare(waiting).catch((error) => void (refusal = { text: error.message })) : {};
    isSending = Boolean(prepared) && element.isConnected;
    if (!isSending) return waiting("");
    const sent = { ...target, values: { ...given, ...prepared }, seen: { ...parts, ...Object.fromEntries(seen), [RESULT]: shown.digest } };
    const answer = await run(title(), sent, { waiting, isShown: () => element.isConnected });
    if (!answer.ok && answer.field in sent.seen) await refresh(); // It may have another value now.
    [isSending, status] = [false, ""];
    if (!answer.ok) refusal = answer.field === RESULT ? RESULT_CHANGED : { field: answer.field, text: answer.error };
    draw();
    if (answer.ok) ended(answer, files);
    else element.querySelector("[aria-invalid]")?.focus();
  });

  scheduleRecheck(RECHECK_MS);
  draw();
  return element;
}

/** The targets whose buttons were just pressed. A double click counts once. */
const opening = new Set();

/**
 * Show a form in a dialog; one with nothing to ask or to tell is carried out at once. The target is
 * { form, id, item, values, seen, answerMs, announce }, where `announce` replaces the notice of the task.
 * Resolves to the answer, or to null if the dialog is closed first.
 */
export async function openForm(target, { subject, done, prepare } = {}) {
  const key = JSON.stringify(target);
  if (opening.has(key)) return null;
  opening.add(key);
  const described = await withWaitingDialog(subject || "Please wait", (isWanted) => describe(target, isWanted));
  if (!described) {
    opening.delete(key);
    return null;
  }
  const title = [described.title, subject].filter(Boolean).join(": ");
  if (!described.fields.length && !described.warning && !described.refusal && !described.notes.length) {
    setTimeout(() => opening.delete(key), DOUBLE_CLICK_MS);
    const answer = await run(title, target);
    if (answer.ok) done?.(answer, {});
    return answer;
  }
  opening.delete(key);
  return new Promise((resolve) => {
    const ended = (answer, files) => {
      resolve(answer);
      dialog.close();
      done?.(answer, files);
    };
    const dialog = h("dialog", { "aria-label": title }, mount(target, described, { subject, ended, prepare, cancel: () => dialog.close() }));
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(null);
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}

/** A button that opens a form. `options.label` names it for screen readers, where a row has many alike. */
export const formButton = (label, target, options = {}) =>
  h(`button.${options.style ?? ""}`, { type: "button", "data-key": `${target.form} ${label}`, "aria-label": options.label, onclick: () => openForm(target, options) }, label);

/** A form within a page. It lives in `page.has` until the target changes. The next form gets what was typed into the field `kept`. */
export function pageForm(page, target, { subject, done, kept }) {
  const key = JSON.stringify(target);
  if (page.has.form?.isConnected && page.has.form.dataset.key === key) return h("div", { "data-key": key, "data-foreign": true });
  const holder = (page.has.form = h("div", { "data-key": key, "data-foreign": true }, h("p.muted", "Loading…")));
  holder.addEventListener("input", ({ target: { name, value } }) => name === kept && (page.has.typed = value));
  describe(target, () => holder.isConnected).then((described) => {
    holder.replaceChildren(mount(target, described, { subject, ended: done }));
    const control = page.has.typed && holder.querySelector(`[name="${kept}"]`);
    if (!control) return;
    control.value = page.has.typed;
    control.dispatchEvent(new Event("input", { bubbles: true }));
  });
  return holder;
}
