// One virtual machine: its actions, devices, load, snapshots and log.

import { act, actionButton, ask } from "../actions.js";
import { h } from "../dom.js";
import { MB, bytes, capacity, moment, plural } from "../format.js";
import { graphs, period } from "../graphs.js";
import { callout, card, facts, heading, link, mono, named, state, table } from "../widgets.js";
import { progress } from "./operations.js";
import { hostOf } from "./vms.js";

const UNSAVED = "The guest gets no chance to save its data.";
const DELETES = "This deletes the VM and its non-persistent disks for good.";
const MAIN_ACTIONS = { release: ["Release"], resume: ["Start"], retry: ["Retry"], poweroff: ["Power off"], reboot: ["Reboot"] };
const MORE_ACTIONS = {
  hold: ["Hold"],
  suspend: ["Suspend"],
  stop: ["Stop"],
  undeploy: ["Undeploy"],
  "reboot-hard": ["Reset", UNSAVED],
  "poweroff-hard": ["Force off", UNSAVED],
  terminate: ["Terminate", DELETES],
  "terminate-hard": ["Force terminate", DELETES],
};

/** The heading that a VM's pages share. */
export function vmHeading(page, vm) {
  const buttons = (actions) =>
    Object.entries(actions)
      .filter(([action]) => vm.actions.includes(action) && !(action === "resume" && vm.state === "RUNNING"))
      .map(([action, [label, warning]]) =>
        actionButton(page.live, label, vm.name, { action, id: vm.id }, { warning, style: warning ? "risky" : "" }));
  const more = buttons(MORE_ACTIONS);
  const tab = (path, label) => h("a", { href: `#/${path}`, "aria-current": path === page.path && "page" }, label);
  const startMigration = () => {
    page.has.migrates = true;
    page.redraw();
  };
  return [
    heading(vm.name, { parent: ["vms", "Virtual machines"], beside: state(vm) },
      buttons(MAIN_ACTIONS),
      page.kind.canMigrate && vm.actions.includes("migrate") && h("button", { "data-key": "migrate", onclick: startMigration }, "Migrate"),
      more.length > 0 && h("details.menu", h("summary.button", "More"), h("div", more))),
    h("nav.tabs", { "aria-label": "This VM" }, tab(`vms/${vm.id}`, "Overview"), tab(`vms/${vm.id}/screen`, "Screen")),
  ];
}

export const vm = {
  canMigrate: true,

  views({ id, has, live, ...page }) {
    const needsPlacement = has.migrates || live.answers.main?.data?.state === "PENDING";
    return {
      main: { view: "vm", id },
      load: { view: "vm-graphs", id, seconds: period(page) },
      open: { view: "operations", id },
      ...(needsPlacement && { placement: { view: "placement", id } }),
    };
  },

  render(page, { main, load, open, placement }) {
    if (!main) return null;
    if (page.has.migrates && placement) migrate(page, main, placement);
    return [
      vmHeading(page, main),
      main.error && callout("bad", "Last error", h("p.text", main.error)),
      main.lock && callout("info", "This VM is locked", h("p", "Unlock it with ", h("code", `onevm unlock ${main.id}`), ".")),
      main.state === "PENDING" && callout("warn", "Why it is pending", h("p.text", main.reason || "The scheduler has not placed it yet."), placement && reasons(placement)),
      open?.rows.map((it) => callout(it.has_failed ? "bad" : "info", `${it.has_failed ? "Failed" : "In progress"}: ${it.kind}`, h("p", `Step ${it.step}`, it.host && ` on ${it.host}`), progress(it))),
      h("div.card", { "data-key": "facts" }, facts({
        ID: main.id, Owner: `${main.owner} / ${main.group_name}`, Host: hostOf(page, main), Size: capacity(main), Created: moment(main.created),
      })),
      (main.host || load?.cpu.length > 0) && graphs(page, load),
      h("div.columns", { "data-key": "devices" }, card("Disks", disks(main.disks)), card("Network", nics(main.nics))),
      card("Snapshots", snapshots(page, main)),
      card("Log", h("ol.log", { tabindex: 0, "aria-label": "Log" }, main.log.toReversed().map((it) =>
        h(`li.severity-${it.severity.replace(/\W/g, "")}`, h("time", moment(it.time)), h("span.text", it.message))))),
    ];
  },
};

const reasons = ({ notes, excluded }) =>
  h("ul.reasons",
    notes.map((note) => h("li", note)),
    excluded.map(({ reason, count, hosts }) =>
      h("li", h("b", hosts.map((it) => it.name).join(", "), count > hosts.length && ` and ${count - hosts.length} more`), `: ${reason}`)));

async function migrate(page, it, placement) {
  page.has.migrates = false;
  const { suitable, best } = placement;
  const canBeLive = it.actions.includes("live-migrate");
  const hosts = suitable.map(({ id, name }) => h("option", { value: id, selected: id === best }, name));
  const title = `Migrate: ${it.name}`;
  const content = suitable.length
    ? [
        h("label", `To one of ${plural(suitable.length, "suitable host")}`, h("select", { name: "host" }, hosts)),
        canBeLive && h("label.check", h("input", { type: "checkbox", name: "live", checked: true }), "Live, while the guest keeps running"),
      ]
    : [h("p", "No other host can take this VM."), reasons({ ...placement, notes: [] })];
  const form = await ask({ title, content, confirm: suitable.length > 0 && "Migrate" });
  if (form) act(page.live, title, { action: form.has("live") ? "live-migrate" : "migrate", id: it.id, target: Number(form.get("host")) });
}

function disks(rows) {
  const columns = { Image: (it) => named(it.image || "Volatile disk", it.datastore), Device: (it) => mono(it.target), Size: (it) => bytes(it.size_mb * MB) };
  return rows.length ? table(columns, rows) : h("p.muted", "No disks.");
}

function nics(rows) {
  const kind = (it) => (it.parent ? `Alias of ${it.parent}` : it.is_pci && "PCI");
  const network = (it) => it.network && named(link(`networks/${it.network_id}`, it.network), kind(it));
  const columns = { Network: network, Addresses: (it) => it.addresses.map((address) => h("div", mono(address))), MAC: (it) => mono(it.mac) };
  return rows.length ? table(columns, rows) : h("p.muted", "No network interfaces.");
}

function snapshots(page, it) {
  const button = (label, action, snapshot, warning) =>
    it.actions.includes(action) && actionButton(page.live, label, snapshot.name, { action, id: it.id, target: snapshot.id }, { warning, style: "small" });
  const columns = {
    Name: (snapshot) => snapshot.name,
    Taken: (snapshot) => moment(snapshot.time),
    Actions: (snapshot) => h("div.buttons",
      button("Revert", "snapshot-revert", snapshot, "The VM loses all changes to its memory and disks since this snapshot."),
      button("Delete", "snapshot-delete", snapshot, "The VM can no longer be reverted to this snapshot.")),
  };
  const take = async () => {
    const title = `Take snapshot: ${it.name}`;
    const form = await ask({ title, content: h("label", "Name", h("input", { name: "name", maxlength: 128 })), confirm: "Take snapshot" });
    if (form) act(page.live, title, { action: "snapshot-create", id: it.id, name: form.get("name") });
  };
  return [
    it.actions.includes("snapshot-create") && h("button.small.corner", { onclick: take }, "Take snapshot"),
    it.snapshots.length ? table(columns, it.snapshots) : h("p.muted", "None. A snapshot saves the memory and disks of a running VM."),
  ];
}
