// Datastores, images, networks and leases. They are only shown.

import { h } from "../dom.js";
import { MB, bytes, count, plural, words } from "../format.js";
import { badge, card, command, empty, facts, heading, inline, link, list, listQuery, meter, mono, muted, named, pager, state, table } from "../widgets.js";
import { space } from "./hosts.js";

const listPage = (view, columns, noun, advice) => ({
  views: (page) => ({ main: listQuery(view, page) }),
  render: (page, { main }) => [
    heading(words(view)),
    list(page, main, {
      search: "Search name, ID or owner",
      columns,
      nothing: empty(view, `No ${view} yet`, h("p", `None is shared with you. With the right to create ${noun}:`), command(advice)),
    }),
  ],
});

const nameOf = (it, name = it.name) => named(name, `#${it.id} · ${it.owner}`);
const note = (...text) => h("small.note.whole", text);
const leases = (it) => meter(it.used, it.size, `${count(it.used)} of ${count(it.size)} leased`);

export const datastores = listPage("datastores", {
  Name: nameOf,
  State: (it) => [
    it.error ? badge("bad", "Error") : it.is_disabled ? badge("plain", "Disabled") : badge("good", "Ready"),
    it.error && [note(inline(it.error)), note("Details: ", h("code", `onedatastore show ${it.id}`))],
    it.orphans && note(`Files without a VM: ${it.orphans}`),
  ],
  Type: (it) => [words(it.group), " ", muted(`· ${it.driver}`)],
  Images: (it) => it.group !== "system" && count(it.images),
  Space: (it) => space(it.free_mb, it.total_mb) || muted(it.group === "system" ? "On each host" : "Not measured"),
}, "a datastore", "onedatastore create FILE");

export const images = listPage("images", {
  Name: nameOf,
  State: (it) => [state(it), it.group === "error" && note(it.error)],
  Type: (it) => [it.type, it.persistent > 0 && muted(" · persistent")],
  Datastore: (it) => it.datastore,
  Size: (it) => bytes(it.size_mb * MB),
  "Used by": (it) => it.vms > 0 && plural(it.vms, "VM"),
}, "an image", "oneimage create --name debian --datastore default --path URL");

export const networks = listPage("networks", {
  Name: (it) => nameOf(it, link(`networks/${it.id}`, it.name)),
  "First address": (it) => it.first && mono(it.first),
  Driver: (it) => [it.driver, it.vlan && muted(` · VLAN ${it.vlan}`)],
  Bridge: (it) => it.bridge && mono(it.bridge),
  Leases: leases,
}, "a network", "onevnet create FILE");

function holder({ vm, network: reservation, router }) {
  if (vm !== null) return vm < 0 ? "On hold" : link(`vms/${vm}`, `VM ${vm}`);
  return reservation !== null ? link(`networks/${reservation}`, `Reservation ${reservation}`) : router !== null && `Router ${router}`;
}

export const network = {
  views: ({ id, offset }) => ({ main: { view: "network", id, offset } }),

  render(page, { main }) {
    if (!main) return null;
    const ranges = { "First address": (it) => mono(it.first), Type: (it) => it.type, Leases: leases };
    const columns = { Address: (it) => mono(it.address || it.mac), MAC: (it) => mono(it.mac), Holder: holder };
    return [
      heading(main.name, { parent: ["networks", "Networks"] }),
      h("div.card", facts({ ID: main.id, Owner: main.owner, Driver: main.driver, Bridge: main.bridge, VLAN: main.vlan, Gateway: main.gateway, DNS: main.dns })),
      card("Address ranges", main.ranges.length ? table(ranges, main.ranges) : h("p.muted", "None, so no VM can join this network.")),
      card("Leases", main.total ? table(columns, main.rows, (it) => it.mac) : h("p.muted", "No leases that you may see."), pager(page, main.total)),
    ];
  },
};
