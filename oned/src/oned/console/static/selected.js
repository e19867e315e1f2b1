// Selects VMs in a list, and acts on all of them with a result for each.

import { h, patch } from "./dom.js";
import { count, plural } from "./format.js";
import { describe, submit } from "./forms.js";
import { followTask, taskSummary, toneAndWord } from "./tasks.js";
import { badge, named } from "./widgets.js";

/** Fewer than the receipts that the zone keeps for a user, so that each action can be repeated safely. */
const SELECTED_MAX = 100;
const AT_ONCE = 4;
const ACTIONS = { resume: "Start", reboot: "Reboot", poweroff: "Power off", suspend: "Suspend", undeploy: "Undeploy", terminate: "Terminate" };

async function forEach(items, work) {
  const waiting = [...items];
  const worker = async () => {
    while (waiting.length) await work(waiting.shift());
  };
  await Promise.all(Array.from({ length: AT_ONCE }, worker));
}

/** The `selection` of a list of VMs. It outlasts a change of page, order or search. */
export function selectionOf(page, rows) {
  const chosen = (page.has.chosen ??= new Map());
  const choose = (vms, isOn) => {
    for (const { id, name } of vms) {
      if (!isOn) chosen.delete(id);
      else if (chosen.size < SELECTED_MAX) chosen.set(id, name);
    }
    page.redraw();
  };
  const box = (label, vms) =>
    h("input", { type: "checkbox", "aria-label": label, "data-bound": true, checked: vms.every((it) => chosen.has(it.id)), onchange: ({ target }) => choose(vms, target.checked) });
  const elsewhere = chosen.size - rows.filter((it) => chosen.has(it.id)).length;
  const summary = [`${plural(chosen.size, "VM")} selected`, elsewhere > 0 && `, ${count(elsewhere)} not on this page`, chosen.size === SELECTED_MAX && ". That is the most at once"];
  const act = (action, label) => actOn([...chosen].map(([id, name]) => ({ id, name })), `vm-${action}`, label, (vm) => choose([vm], false));
  return {
    lead: { head: box("Select all VMs on this page", rows), cell: (vm) => box(`Select ${vm.name}`, [vm]) },
    bar: chosen.size > 0 && h("div.toolbar.selected", { "data-key": "selected", role: "group", "aria-label": "Selected VMs" },
      h("strong", { role: "status" }, summary),
      h("div.buttons",
        Object.entries(ACTIONS).map(([action, label]) => h(`button.small.${action === "terminate" ? "risky" : ""}`, { onclick: () => act(action, label) }, label)),
        h("button.small", { onclick: () => choose([...chosen.keys()].map((id) => ({ id })), false) }, "Clear selection"))),
  };
}

/** Say what each VM would do, ask if guests stop, and then show each result. `accepted(vm)` follows a success. */
async function actOn(vms, form, label, accepted) {
  const title = `${label}: ${plural(vms.length, "VM")}`;
  const dialog = h("dialog", { "aria-label": title });
  let [phase, warning] = ["checking", ""];
  const set = (vm, tone, result, reason) => draw(Object.assign(vm, { tone, result, reason }));
  const having = (result) => vms.filter((it) => it.result === result);

  function draw() {
    const [ready, done] = [having("Ready").length, vms.filter((vm) => vm.isAccepted).length];
    const status = {
      checking: "Checking…",
      asking: ready < vms.length && `${count(vms.length - ready)} of them cannot do this now, and will be skipped.`,
      sending: "Sending. Closing this skips the VMs that still wait.",
      ended: `${count(done)} of ${count(vms.length)} accepted.`,
    }[phase];
    const row = (vm) => h("li", { "data-key": vm.id }, named(vm.name, `#${vm.id}`), vm.result && badge(vm.tone, vm.result), vm.reason && h("small", vm.reason));
    patch(dialog, h("div.stack",
      h("h2", title),
      phase === "asking" && h("p", { "data-key": "warning" }, warning),
      h("ul.results", { tabindex: 0, "aria-label": "VMs" }, vms.map(row)),
      h("p", { "data-key": "status", role: "status" }, status),
      h("div.buttons",
        h("button", { "data-key": "close", autofocus: true, onclick: () => dialog.close() }, ["checking", "asking"].includes(phase) ? "Cancel" : "Close"),
        phase === "asking" && h("button.danger", { "data-key": "confirm", onclick: send }, `${label} ${plural(ready, "VM")}`))));
  }

  async function send() {
    phase = "sending";
    dialog.querySelector("[data-key=close]").focus();
    const ready = having("Ready");
    for (const vm of ready) set(vm, "plain", "Waiting");
    await forEach(ready, async (vm) => {
      if (!dialog.open) return;
      const answer = await submit({ form, id: vm.id }, (text) => set(vm, "warn", "Waiting", text));
      if (answer.ok) accepted(vm);
      set(vm, ...(answer.ok ? ["good", "Accepted"] : [answer.is_unknown ? "warn" : "bad", answer.is_unknown ? "Unknown" : "Refused", answer.error]));
      vm.isAccepted = answer.ok;
      if (answer.ok) followTask(answer, (task) => dialog.open && (vm.result !== taskSummary(task) || vm.reason !== task.reason) && set(vm, toneAndWord(task)[0], taskSummary(task), task.reason));
    });
    phase = "ended";
    draw();
  }

  dialog.addEventListener("close", () => dialog.remove());
  draw();
  document.body.append(dialog);
  dialog.showModal();
  await forEach(vms, async (vm) => {
    if (!dialog.open) return;
    const described = await describe({ form, id: vm.id }, () => dialog.open);
    warning ||= described.warning ?? "";
    set(vm, ...(described.refusal ? ["warn", "Skipped", described.refusal.text] : ["plain", "Ready", described.notes.join(" ")]));
  });
  if (!warning || !having("Ready").length) return dialog.open && send();
  phase = "asking";
  draw();
}
