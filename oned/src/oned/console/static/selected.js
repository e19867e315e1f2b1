// Selects VMs in a list, and acts on all of them with a result for each.

import { actOn } from "./bulk_dialog.js";
import { h } from "./dom.js";
import { count, plural } from "./format.js";
import { nightlyButton } from "./nightly.js";
import { steadyRows } from "./steady_rows.js";

/** Fewer than the receipts that the zone keeps for a user, so that each action can be repeated safely. */
const SELECTED_MAX = 100;
/** `needs` names what the user's account must have. Migrations share the network, so few run at a time. */
const ACTIONS = [
  { form: "vm-resume", label: "Start" },
  { form: "vm-reboot", label: "Reboot" },
  { form: "vm-poweroff", label: "Power off" },
  { form: "vm-suspend", label: "Suspend" },
  { form: "vm-undeploy", label: "Undeploy" },
  { form: "vm-terminate", label: "Terminate", style: "risky" },
  { form: "vm-migrate", label: "Migrate", needs: "sees_hosts", isPlanned: true, runningMax: 2 },
  { form: "vm-ha-policy", label: "Set restart policy" },
];

/** The `selection` of a list of VMs. It outlasts a change of page, order or search. */
export function selectionOf(page, current) {
  const chosen = (page.has.chosen ??= new Map());
  const rows = steadyRows(page, current, chosen.size > 0);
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
  const isOffered = ({ needs }) => !needs || page.account[needs];
  const act = (action) => actOn([...chosen].map(([id, name]) => ({ id, name })), action, (vm) => choose([vm], false));
  return {
    rows,
    lead: { head: box("Select all VMs on this page", rows.filter((vm) => !vm.hasLeft || chosen.has(vm.id))), cell: (vm) => box(`Select ${vm.name} #${vm.id}`, [vm]) },
    bar: chosen.size > 0 && h("div.toolbar.selected", { "data-key": "selected", role: "group", "aria-label": "Selected VMs" },
      h("strong", { role: "status" }, summary),
      h("small", "The rows keep their order while you select.", rows.some((vm) => vm.hasLeft) && " Those in italics have left this page."),
      h("div.buttons",
        ACTIONS.filter(isOffered).map((action) => h(`button.small.${action.style ?? ""}`, { onclick: () => act(action) }, action.label)),
        nightlyButton([...chosen.keys()]),
        h("button.small", { onclick: () => choose([...chosen.keys()].map((id) => ({ id })), false) }, "Clear selection"))),
  };
}
