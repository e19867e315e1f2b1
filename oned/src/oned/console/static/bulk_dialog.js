// The dialog of an action on several VMs: its questions, each VM's preview, and each VM's result.

import { drawField, valuesOf } from "./controls.js";
import { h, patch } from "./dom.js";
import { count, plural } from "./format.js";
import { describe, submit } from "./forms.js";
import { followTask, isUnfinished, taskSummary, toneAndWord } from "./tasks.js";
import { badge, named } from "./widgets.js";

/**
 * @typedef {Record<string, string>} Values
 * @typedef {{ name: string, value: string }} Field
 * @typedef {{ refusal?: { text: string }, notes: string[], warning?: string, values?: Values }} Preview
 * @typedef {{ id: number, name: string, tone?: string, result?: string, reason?: string, preview?: Preview, isAccepted?: boolean }} Vm
 * @typedef {object} Action
 * @property {string} form
 * @property {string} label
 * @property {boolean} [isPlanned] The server previews all VMs together, since they compete for hosts.
 * @property {number} [runningMax] Further VMs wait while this many tasks run.
 */

const REQUESTS_MAX = 4;

/**
 * Run `work` for each VM, with at most `limit` running concurrently.
 * @param {Vm[]} vms
 * @param {(vm: Vm) => Promise<void>} work
 */
async function forEach(vms, work, limit = REQUESTS_MAX) {
  const waiting = vms.values();
  const worker = async () => {
    for (const vm of waiting) await work(vm);
  };
  await Promise.all(Array.from({ length: limit }, worker));
}

/** @param {Vm} vm */
const drawVm = (vm) =>
  h("li", { "data-key": vm.id }, named(vm.name, `#${vm.id}`), vm.result && badge(vm.tone, vm.result), vm.reason && h("small", vm.reason));

/**
 * Preview an action for each VM, ask if it has fields or a warning, and then submit it for each.
 * @param {Vm[]} vms
 * @param {Action} action
 * @param {(vm: Vm) => void} accepted Called after each successful submit.
 */
export async function actOn(vms, { form, label, isPlanned, runningMax }, accepted) {
  const title = `${label}: ${plural(vms.length, "VM")}`;
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { "aria-label": title, oninput: readAnswers });
  let phase = "checking";
  /** @type {Field[]} */
  let fields = [];
  /** @type {Values} Every VM gets all answers, including those that the user left unchanged. */
  let answers = {};
  const readyVms = () => vms.filter((vm) => vm.result === "Ready");
  const warnings = () => [...new Set(readyVms().map((vm) => vm.preview?.warning))].filter(Boolean);

  /** @type {(vm: Vm, tone: string, result: string, reason?: string) => void} */
  const show = (vm, tone, result, reason) => {
    if (vm.result === result && vm.reason === reason) return;
    Object.assign(vm, { tone, result, reason });
    draw();
  };

  function draw() {
    const ready = readyVms().length;
    const isAsking = phase === "asking";
    const isSent = !isAsking && phase !== "checking";
    const status = {
      checking: "Checking…",
      asking: ready < vms.length && `${count(vms.length - ready)} of them cannot do this now, and will be skipped.`,
      sending: `${runningMax ? `${runningMax} run at a time` : "Sending"}. Closing this skips the VMs that still wait.`,
      ended: `${count(vms.filter((vm) => vm.isAccepted).length)} of ${count(vms.length)} accepted.`,
    }[phase];
    patch(dialog, h("div.stack",
      h("h2", title),
      !isSent && h("div.fields", { "data-key": "fields" }, fields.map((field) => drawField(field, "bulk"))),
      isAsking && warnings().map((text) => h(fields.length ? "p.callout.warn" : "p", { "data-key": "warning" }, text)),
      h("ul.results", { tabindex: 0, "aria-label": "VMs" }, vms.map(drawVm)),
      h("p", { "data-key": "status", role: "status" }, status),
      h("div.buttons",
        h("button", { "data-key": "close", autofocus: true, onclick: () => dialog.close() }, isSent ? "Close" : "Cancel"),
        isAsking && ready > 0 && h(`button.${warnings().length ? "danger" : "primary"}`, { "data-key": "confirm", onclick: send },
          `${label} ${label.startsWith("Set ") ? "for " : ""}${plural(ready, "VM")}`))));
  }

  function readAnswers() {
    answers = valuesOf(dialog, fields);
    if (phase === "asking") check();
  }

  /**
   * Request and show the previews of some VMs. The first fields that arrive become the dialog's.
   * @param {Vm[]} subjects
   * @param {Values} values Nothing is done if these are no longer the answers.
   */
  async function preview(subjects, values) {
    const isWanted = () => dialog.open && values === answers;
    if (!isWanted()) return;
    const ids = subjects.map((vm) => vm.id);
    const described = await describe({ form, values, ...(isPlanned ? { ids } : { id: ids[0] }) }, isWanted);
    if (!isWanted()) return;
    if (!fields.length && described.fields.length) {
      fields = described.fields;
      // Another VM may have other defaults, so all are checked again with these.
      if (!isPlanned) answers = Object.fromEntries(fields.map((field) => [field.name, field.value]));
    }
    for (const vm of subjects) {
      const own = described.previews?.[vm.id] ?? described;
      vm.preview = own;
      if (own.refusal) show(vm, "warn", "Skipped", own.refusal.text);
      else show(vm, "plain", "Ready", own.notes.join(" "));
    }
  }

  /** Preview all VMs, and start over if the answers change meanwhile. */
  async function check() {
    phase = "checking";
    draw();
    const values = answers;
    await (isPlanned ? preview(vms, values) : forEach(vms, (vm) => preview([vm], values)));
    if (values !== answers) return check();
    phase = "asking";
    draw();
  }

  /**
   * Submit the form for one VM, and follow its task. With `runningMax`, wait for the task's end.
   * @param {Vm} vm
   */
  async function sendOne(vm) {
    if (!dialog.open) return;
    const target = { form, id: vm.id, values: vm.preview?.values ?? answers };
    const answer = await submit(target, (text = "") => show(vm, "warn", "Waiting", text));
    if (!answer.ok) return show(vm, answer.is_unknown ? "warn" : "bad", answer.is_unknown ? "Unknown" : "Refused", answer.error);
    vm.isAccepted = true;
    accepted(vm);
    show(vm, "good", "Accepted");
    const ended = new Promise((resolve) => followTask(answer, (task) => {
      if (dialog.open) show(vm, toneAndWord(task)[0], taskSummary(task), task.reason || vm.preview?.notes.join(" "));
      if (!isUnfinished(task)) resolve(null);
    }));
    if (runningMax) await ended;
  }

  async function send() {
    phase = "sending";
    /** @type {HTMLElement} */ (dialog.querySelector("[data-key=close]")).focus();
    const ready = readyVms();
    for (const vm of ready) show(vm, "plain", "Waiting", vm.reason);
    await forEach(ready, sendOne, runningMax);
    phase = "ended";
    draw();
  }

  dialog.addEventListener("close", () => dialog.remove());
  draw();
  document.body.append(dialog);
  dialog.showModal();
  await check();
  if (dialog.open && !fields.length && !warnings().length) await send();
}
