// One virtual machine: the heading of all its pages, and its overview.

import { h } from "../dom.js";
import { MB, bytes, count, moment, plural, words } from "../format.js";
import { formButton } from "../forms.js";
import { graphs, period } from "../graphs.js";
import { menu } from "../menu.js";
import { drawKeys } from "../results.js";
import { callout, facts, heading, link, mono, muted, state } from "../widgets.js";
import { outlookQuery, vmAvailability } from "./availability.js";
import { changeOwnerButton, go, offersForm } from "./common.js";
import { vmForwards } from "./gateways.js";
import { progress } from "./operations.js";
import { POWER_LABELS, powerMenu } from "./power.js";
import { hostOf, labelLinks } from "./vms.js";

const MAIN_ACTIONS = { release: "Release", resume: "Start", retry: "Retry", poweroff: "Power off", reboot: "Reboot", migrate: "Migrate" };
const MORE_ACTIONS = { hold: "Hold" };
const LOCKS = { 1: "Nobody can change or use it", 2: "Nobody can change it", 3: "Administrators cannot migrate or recover it" };
const OTHER_LABELS = { backup: "Back up", "snapshot-create": "Take system snapshot", "disk-snapshot-create": "Take disk snapshot" };

/** An action as its button names it. */
export const actionLabel = (action) => ({ ...MAIN_ACTIONS, ...POWER_LABELS, ...OTHER_LABELS })[action] ?? words(action);

/** A button for one of the forms of a VM, or of its `item`. The form says why it cannot work, if so. */
export const vmButton = (vm, label, form, { item, values, subject = vm.name, ...options } = {}) =>
  offersForm(vm, form) && formButton(label, { form: `vm-${form}`, id: vm.id, item, values, seen: vm.parts }, { subject, ...options });

export const lacksScreen = (vm) => vm.screen !== "VNC";

/** What to do after a form that has created an object. */
export const opens = (path) => ({ id }) => go(`${path}/${id}`);

/** A card with buttons beside its title. */
export const panel = (title, buttons, ...content) =>
  h("section.card", { "data-key": title }, h("header.panel", h("h2", title), h("div.buttons", buttons)), content);

export const vmViews = ({ id }) => ({ main: { view: "vm", id }, open: { view: "operations", id } });

/** The heading and tabs that a VM's pages share, and what is going on with it. */
export function vmHeading(page, vm, open) {
  const buttons = (actions) =>
    Object.entries(actions)
      .filter(([action]) => vm.actions.includes(action) && !(action === "resume" && vm.state === "RUNNING"))
      .map(([action, label]) => vmButton(vm, label, action));
  const tab = (name, label, number) => {
    const path = `vms/${vm.id}${name}`;
    return h("a", { href: `#/${path}`, "aria-current": path === page.path && "page" }, label, number > 0 && [" ", h("span.count", count(number))]);
  };
  const copies = [vmButton(vm, "Clone", "clone", { done: opens("vms") }), vmButton(vm, "Save as template", "save", { done: opens("templates") })];
  const edits = [vmButton(vm, "Rename", "rename"), vmButton(vm, "Edit description and labels", "describe"), offersForm(vm, "owner") && changeOwnerButton("vm", vm), !vm.lock && vmButton(vm, "Lock", "lock")];
  return [
    heading(vm.name, { parent: ["vms", "Virtual machines"], beside: state(vm) },
      buttons(MAIN_ACTIONS), vm.users && vmButton(vm, "Share", "share"), powerMenu(vm, page.account.power_actions), menu("More", copies, edits, buttons(MORE_ACTIONS))),
    h("nav.tabs", { "aria-label": "This VM" },
      tab("", "Overview"), tab("/hardware", "Hardware"), tab("/snapshots", "Snapshots", vm.snapshots.length), tab("/backups", "Backups", vm.backups),
      tab("/schedule", "Schedule", vm.schedule.filter((it) => it.is_pending).length), tab("/activity", "Activity"), tab("/screen", "Screen")),
    vm.error && callout("bad", "Last error", h("p.text", vm.error), vm.error_time > 0 && h("p", `${moment(vm.error_time)} · `, link(`vms/${vm.id}/activity`, "What led to it"))),
    vm.lock && callout("info", "This VM is locked", h("p", `${LOCKS[vm.lock] ?? LOCKS[1]} until it is unlocked.`), h("div.buttons", vmButton(vm, "Unlock", "unlock", { style: "small" }))),
    open?.rows.map((it) => callout(it.has_failed ? "bad" : "info", `${it.has_failed ? "Failed" : "In progress"}: ${it.task}`, h("p", it.doing, it.host && ` on ${it.host}`), progress(it))),
  ];
}

export const vm = {
  views: (page) => ({
    ...vmViews(page),
    ...outlookQuery(page),
    forwards: { view: "vm-forwards", id: page.id },
    load: { view: "vm-graphs", id: page.id, seconds: period(page) },
    ...(page.live.answers.main?.data?.state === "PENDING" && { placement: { view: "placement", id: page.id } }),
  }),

  render(page, { main, availability, forwards, load, open, placement }) {
    if (!main) return null;
    return [
      vmHeading(page, main, open),
      main.state === "PENDING" && callout("warn", "Why it is pending", h("p.text", main.reason || "The scheduler has not placed it yet."), placement && reasons(placement)),
      main.state === "CLONING" && callout("info", "It waits for its disks", h("p", "They are being created or copied. ", link("operations", "Operations"), " shows the progress.")),
      main.is_leaving && callout("warn", "It waits for another host", h("p.text", main.reason || "The scheduler will move it.")),
      main.warnings && callout("warn", "Warnings about its settings", h("p.text", main.warnings)),
      nextAction(main),
      summary(page, main),
      forwards && vmForwards(page, main, forwards),
      main.keys && panel("SSH keys", vmButton(main, "Set SSH keys", "keys", { style: "small" }), drawKeys(main.keys)),
      availability && vmAvailability(main, availability),
      (main.host || load?.cpu.length > 0) && graphs(page, load),
    ];
  },
};

function nextAction({ id, schedule }) {
  const [next, ...others] = schedule.filter((it) => it.is_pending);
  return next && callout("info", "Scheduled",
    h("p", `${actionLabel(next.action)} on ${moment(next.time)}`, others.length > 0 && [", and ", link(`vms/${id}/schedule`, plural(others.length, "more action"))], "."));
}

function summary(page, it) {
  const labels = it.labels.split(",").map((label) => label.trim()).filter(Boolean);
  const space = it.disks.reduce((sum, disk) => sum + disk.size_mb, 0);
  const hardware = (text) => link(`vms/${it.id}/hardware`, text);
  return h("div.card", { "data-key": "facts" },
    it.description && h("p.text", it.description),
    facts({
      ID: it.id, Owner: `${it.owner} / ${it.group_name}`, Host: hostOf(page, it),
      Size: `${plural(it.vcpus, "vCPU")} · ${bytes(it.memory_mb * MB)}`,
      Storage: hardware(it.disks.length ? `${plural(it.disks.length, "disk")} · ${bytes(space * MB)}` : "None"),
      Created: moment(it.created),
      Addresses: it.addresses.length ? it.addresses.map((address) => h("div", mono(address))) : it.nics.length ? muted("None") : hardware("No network"),
      Labels: labelLinks(labels),
      "Shared with": it.users?.length > 0 && it.users.map((text) => h("div.text", text)),
    }));
}

const reasons = ({ notes, excluded }) =>
  h("ul.reasons",
    notes.map((note) => h("li", note)),
    excluded.map(({ reason, count, hosts }) =>
      h("li", h("b", hosts.map((it) => it.name).join(", "), count > hosts.length && ` and ${count - hosts.length} more`), `: ${reason}`)));
