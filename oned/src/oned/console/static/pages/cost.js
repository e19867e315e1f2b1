// What the user may see of a month's cost (showback): each bill, or totals by user or group.

import { h } from "../dom.js";
import { amount, count, moment, plural } from "../format.js";
import { by, choices, empty, heading, link, listCard, muted, named, paging } from "../widgets.js";
import { ownerColumn, trouble } from "./common.js";

const MONTHS = "January February March April May June July August September October November December".split(" ");
const nameOf = (month) => `${MONTHS[month % 12]} ${Math.floor(month / 12)}`;
const AMOUNTS = { CPU: "cpu", Memory: "memory", Storage: "disk", Addresses: "addresses", Total: "cost" };
const LISTS = [["", "Each bill"], ["user", "By user"], ["group", "By group"]];
const PATHS = { vm: "vms", image: "images", reservation: "networks" };

const label = (it) => (PATHS[it.kind] ? link(`${PATHS[it.kind]}/${it.id}`, it.name) : h("bdi", it.name));
const figures = {
  Hours: by("hours", (it) => count(it.hours)),
  ...Object.fromEntries(Object.entries(AMOUNTS).map(([title, field]) => [title, by(field, (it) => amount(it[field]))])),
};
const account = by("name", (it) => named(label(it), `#${it.id}`));
const columns = {
  "": { Name: by("name", (it) => named(label(it), `${it.kind === "vm" ? "" : `${it.kind} `}#${it.id}`)), Owner: ownerColumn, ...figures },
  user: { User: account, ...figures },
  group: { Group: account, ...figures },
};

export const cost = {
  views: (page) => ({
    main: {
      view: "cost",
      id: /^\d{1,6}$/.test(page.params.month) ? Number(page.params.month) : -1,
      group: ["user", "group"].includes(page.params.by) ? page.params.by : "",
      ...paging(page),
    },
  }),

  render(page, { main }) {
    const months = main?.months.length > 0 &&
      h("select.months", { "aria-label": "Month", "data-key": "months", onchange: ({ target }) => page.set({ month: target.value, offset: 0 }) },
        main.months.map((it) => h("option", { value: it, "data-key": it, selected: it === main.month }, nameOf(it))));
    const csv = months && h("a.button", { href: `cost.csv?${new URLSearchParams({ month: main.month, by: main.by })}`, download: "" }, "Download CSV");
    const title = heading("Cost", { detail: "Of what you own or may use, in the unit of the zone's prices. Months are in UTC." }, months, csv);
    if (!main) return [title, h("p.muted", "Adding up the month…")];
    if (!months) return [title, h("div.card", empty("cost", "No month has a bill yet"))];
    const tile = ([name, field]) => h("div.card.tile", muted(name), h("b", amount(main.sums[field])), field === "cost" && h("small", plural(main.total, main.by || "bill")));
    return [
      title,
      trouble("info", "This is a part of the month", main.until && `It includes the use until ${moment(main.until)}.`),
      h("div.tiles", { "data-key": "sums" }, Object.entries(AMOUNTS).map(tile)),
      choices("List", LISTS, main.by, (chosen) => page.set({ by: chosen, offset: 0 })),
      listCard(page, nameOf(main.month), main, columns[main.by], "Nothing was billed in this month.", (it) => `${it.kind} ${it.id} ${it.owner} ${it.group}`),
    ];
  },
};
