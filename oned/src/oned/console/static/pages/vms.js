// The list of virtual machines.

import { h } from "../dom.js";
import { KB, bytes, capacity } from "../format.js";
import { selectionOf } from "../selected.js";
import { by, empty, heading, link, list, listQuery, meter, mono, muted, named, state } from "../widgets.js";
import { ageColumn, ownerColumn } from "./common.js";

const createButton = () => h("a.button.primary", { href: "#/vms/new" }, "Create VM");

export const hostOf = (page, vm) => vm.host && (page.account.sees_hosts ? link(`hosts/${vm.host_id}`, vm.host) : vm.host);

const LABELS_IN_ROW = 3;

/** Labels as links to the VMs that have them. Those beyond `most` are counted. */
export function labelLinks(labels = [], most = labels.length) {
  const search = (label) => new URLSearchParams({ search: `label:"${label.replaceAll('"', "")}"` });
  return labels.length > 0 && h("span.labels", labels.slice(0, most).map((label) => link(`vms?${search(label)}`, label)), labels.length > most && `+${labels.length - most}`);
}

const useColumn = (field, cell) => Object.assign(by(field, (vm) => field in vm && cell(vm)), { startsDescending: true });
const USE_COLUMNS = {
  "CPU use": useColumn("cpu_used", (vm) => meter(vm.cpu_used, 100 * (vm.vcpu || 1), `${(vm.cpu_used / 100).toFixed(2)} cores`)),
  // A guest fills its memory with caches, so a full bar gets no warning colour.
  "Memory use": useColumn("memory_used_kb", (vm) => meter(vm.memory_used_kb, vm.memory_mb * KB, bytes(vm.memory_used_kb * KB), { isProgress: true })),
};

/** The columns of use appear if the list's `data` has them. */
export const vmColumns = (page, data) => ({
  Name: by("name", (vm) => named(link(`vms/${vm.id}`, vm.name), [`#${vm.id} `, labelLinks(vm.label_list, LABELS_IN_ROW)])),
  State: by("state", (vm) => [state(vm), vm.is_leaving && h("small.note", vm.reason || "Waits for another host")]),
  Owner: ownerColumn,
  Address: by("address", (vm) => vm.addresses.length > 0 && [mono(vm.addresses[0]), vm.addresses.length > 1 && [" ", muted(`+${vm.addresses.length - 1}\u00a0more`)]]),
  Host: by("host", (vm) => hostOf(page, vm)),
  ...(data?.has_usage && USE_COLUMNS),
  Size: by("memory_mb", capacity),
  Age: ageColumn(page),
});

export const vms = {
  views: (page) => ({ main: listQuery("vms", page) }),
  render: (page, { main }) => [
    heading("Virtual machines", {}, createButton()),
    h("div.vm-list", list(page, main, {
      search: "Search name, ID, address, label, owner or host",
      columns: vmColumns(page, main),
      selection: main && selectionOf(page, main.rows),
      nothing: empty("vms", "No virtual machines yet", h("p", "Create the first one from a template or an ISO."), createButton()),
    })),
  ],
};
