// The list of virtual machines.

import { h } from "../dom.js";
import { capacity } from "../format.js";
import { selectionOf } from "../selected.js";
import { by, empty, heading, link, list, listQuery, mono, muted, state } from "../widgets.js";
import { ageColumn, nameColumn, ownerColumn } from "./common.js";

const createButton = () => h("a.button.primary", { href: "#/vms/new" }, "Create VM");

export const hostOf = (page, vm) => vm.host && (page.account.sees_hosts ? link(`hosts/${vm.host_id}`, vm.host) : vm.host);

export const vmColumns = (page) => ({
  Name: nameColumn("vms"),
  State: by("state", (vm) => [state(vm), vm.is_leaving && h("small.note", vm.reason || "Waits for another host")]),
  Owner: ownerColumn,
  Address: by("address", (vm) => vm.addresses.length > 0 && [mono(vm.addresses[0]), vm.addresses.length > 1 && [" ", muted(`+${vm.addresses.length - 1}\u00a0more`)]]),
  Host: by("host", (vm) => hostOf(page, vm)),
  Size: by("memory_mb", capacity),
  Age: ageColumn(page),
});

export const vms = {
  views: (page) => ({ main: listQuery("vms", page) }),
  render: (page, { main }) => [
    heading("Virtual machines", {}, createButton()),
    list(page, main, {
      search: "Search name, ID, address, owner or host",
      columns: vmColumns(page),
      selection: main && selectionOf(page, main.rows),
      nothing: empty("vms", "No virtual machines yet", h("p", "Create the first one from a template or an ISO."), createButton()),
    }),
  ],
};
