// What the VMs that the user may see have cost in a month (showback).

import { h } from "../dom.js";
import { amount, count, moment, plural } from "../format.js";
import { formButton } from "../forms.js";
import { by, empty, heading, link, listCard, muted, named, paging } from "../widgets.js";
import { ownerColumn, trouble } from "./common.js";

const MONTHS = "January February March April May June July August September October November December".split(" ");
const nameOf = (month) => `${MONTHS[month % 12]} ${Math.floor(month / 12)}`;
const AMOUNTS = { CPU: "cpu", Memory: "memory", Disks: "disk", Total: "cost" };

const columns = {
  VM: by("name", (it) => named(link(`vms/${it.id}`, it.name), `#${it.id}`)),
  Owner: ownerColumn,
  Hours: by("hours", (it) => count(it.hours)),
  ...Object.fromEntries(Object.entries(AMOUNTS).map(([title, field]) => [title, by(field, (it) => amount(it[field]))])),
};

export const cost = {
  views: (page) => ({ main: { view: "cost", id: /^\d{1,6}$/.test(page.params.month) ? Number(page.params.month) : -1, ...paging(page) } }),

  render(page, { main }) {
    const calculate = page.account.is_admin && formButton("Calculate", { form: "cost-calculate" });
    const months = main?.months.length > 0 &&
      h("select.months", { "aria-label": "Month", "data-key": "months", onchange: ({ target }) => page.set({ month: target.value, offset: 0 }) },
        main.months.map((it) => h("option", { value: it, "data-key": it, selected: it === main.month }, nameOf(it))));
    const title = heading("Cost", { detail: "Of the VMs that you own or may use, in the unit of the zone's prices. Months are in UTC." }, months, calculate);
    if (!main) return [title, h("p.muted", "Adding up the month…")];
    if (!months) return [title, h("div.card", empty("cost", "No month has been calculated yet", h("p", calculate ? "Choose Calculate to add up a month." : "Ask an administrator to calculate the month's cost.")))];
    const tile = ([label, field]) => h("div.card.tile", muted(label), h("b", amount(main.sums[field])), field === "cost" && h("small", plural(main.total, "bill")));
    return [
      title,
      trouble("info", "This is a part of the month", main.until && `It was calculated on ${moment(main.until)}. Later use is not included.`),
      h("div.tiles", { "data-key": "sums" }, Object.entries(AMOUNTS).map(tile)),
      listCard(page, nameOf(main.month), main, columns, "No VM of yours was on a host in this month.", (it) => `${it.id} ${it.owner}`),
    ];
  },
};
