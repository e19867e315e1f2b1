// The list of virtual machines.

import { h } from "../dom.js";
import { capacity, duration } from "../format.js";
import { empty, heading, link, list, listQuery, mono, muted, named, state } from "../widgets.js";

const createButton = () => h("a.button.primary", { href: "#/vms/new" }, "Create VM");

export const hostOf = (page, vm) => vm.host && (page.account.sees_hosts ? link(`hosts/${vm.host_id}`, vm.host) : vm.host);

export const vmColumns = (page) => ({
  Name: (vm) => named(link(`vms/${vm.id}`, vm.name), `#${vm.id} · ${vm.owner}`),
  State: (vm) => [state(vm), vm.is_leaving && h("small.note", vm.reason || "Waits for another host")],
  Address: (vm) => vm.addresses.length > 0 && [mono(vm.addresses[0]), vm.addresses.length > 1 && muted(` +${vm.addresses.length - 1}`)],
  Host: (vm) => hostOf(page, vm),
  Size: capacity,
  Age: (vm) => duration(page.live.now() - vm.created),
});

export const vms = {
  views: (page) => ({ main: listQuery("vms", page) }),
  render: (page, { main }) => [
    heading("Virtual machines", {}, createButton()),
    list(page, main, {
      search: "Search name, ID, address, owner or host",
      columns: vmColumns(page),
      nothing: empty("vms", "No virtual machines yet", h("p", "Create the first one from a template."), createButton()),
    }),
  ],
};
