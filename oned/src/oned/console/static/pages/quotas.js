// The limits and usage of the user and their groups.

import { h } from "../dom.js";
import { MB, bytes, count } from "../format.js";
import { card, heading, meter, muted } from "../widgets.js";

const METRICS = {
  VMS: "VMs", CPU: "CPU", MEMORY: "Memory", SYSTEM_DISK_SIZE: "System disks", PCI_DEV: "PCI devices", PCI_NIC: "PCI NICs",
  IMAGES: "Images", SIZE: "Space", LEASES: "Leases", RVMS: "VMs",
};
const PLACES = { VM: "in cluster", DATASTORE: "in datastore", NETWORK: "in network", IMAGE: "using image" };

function quota({ item, key, place, metric, used, limit }) {
  const amount = (number) => (/MEMORY|SIZE/.test(metric) ? bytes(number * MB) : count(number));
  const base = metric.replace("RUNNING_", "");
  const name = [METRICS[base] ?? base, base !== metric && "(running)", key && `${PLACES[item]} ${place || `#${key}`}`].filter(Boolean).join(" ");
  const bound = limit === null ? h("small", "no limit") : meter(used, limit, `of ${amount(limit)}`);
  return h("div.tile", muted(name), h("b", amount(used)), bound);
}

export function quotaTiles(rows) {
  const order = Object.keys(METRICS);
  const rank = (it) => order.indexOf(it.metric) + (it.key || !order.includes(it.metric) ? 100 : 0);
  return h("div.tiles", rows.toSorted((a, b) => rank(a) - rank(b)).map(quota));
}

export const quotas = {
  views: () => ({ main: { view: "quotas" } }),

  render: (page, { main }) => [
    heading("Quotas", { detail: "Both your own limits and those of the group apply to what you create. Nothing is limited or counted for the user and the group oneadmin." }),
    main?.holders.map(({ kind, name, rows }) => card(`${kind === "user" ? "User" : "Group"} ${name}`, quotaTiles(rows))),
    main?.hidden > 0 && h("p.muted", `You may not see the limits of ${count(main.hidden)} of your groups.`),
  ],
};
