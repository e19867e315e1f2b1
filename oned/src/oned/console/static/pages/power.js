// A VM's power menu, in which each action says what it keeps.

import { h } from "../dom.js";
import { openForm } from "../forms.js";
import { menu } from "../menu.js";

const GENTLE = { poweroff: "Power off", reboot: "Reboot", suspend: "Suspend", stop: "Stop", undeploy: "Undeploy" };
const RISKY = { "reboot-hard": "Reset", "poweroff-hard": "Force off", "undeploy-hard": "Force undeploy", terminate: "Terminate", "terminate-hard": "Force terminate" };

export const POWER_LABELS = { ...GENTLE, ...RISKY };

/**
 * The menu of the power actions that the VM allows now.
 * @param {{id: number, name: string, actions: string[]}} vm
 * @param {Record<string, string>} effects What each action does.
 */
export function powerMenu(vm, effects) {
  const entries = Object.entries(POWER_LABELS)
    .filter(([action]) => vm.actions.includes(action) && !(action === "undeploy-hard" && vm.actions.includes("undeploy")))
    .map(([action, label]) => {
      const onclick = () => openForm({ form: `vm-${action}`, id: vm.id }, { subject: vm.name });
      const attributes = { type: "button", "data-key": action, "aria-describedby": `effect-${action}`, onclick };
      return h(`button.explained.${action in RISKY ? "risky" : ""}`, attributes, label, h("small", { id: `effect-${action}`, "aria-hidden": "true" }, effects[action]));
    });
  return menu("Power", entries);
}
