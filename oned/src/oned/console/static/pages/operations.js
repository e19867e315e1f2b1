// What is in progress on VMs and images.

import { h } from "../dom.js";
import { count, duration } from "../format.js";
import { badge, by, empty, heading, link, meter, muted, named, table, wholeTable } from "../widgets.js";

export function progress({ has_failed, percent, output, attempts, advice }) {
  if (has_failed) return h("div", badge("bad", "Failed"), " ", muted("It waits for a retry."));
  if (typeof percent === "number") return meter(percent, 100, output, { isProgress: true });
  return h("div.meter",
    h("progress", { "aria-label": "In progress" }),
    h("small.text", output, attempts > 1 && [` (attempt ${attempts})`, advice && [". Next: ", h("code", advice)]]));
}

export const operations = {
  views: () => ({ main: { view: "operations" } }),

  render(page, { main }) {
    const columns = {
      Object: by("name", (it) => named(link(`${it.subject}s/${it.id}`, it.name), `${it.subject === "vm" ? "VM" : "Image"} · #${it.id}`)),
      Operation: by("task", (it) => named(it.task, it.user && `by ${it.user}`)),
      Step: by("doing"),
      Host: by("host"),
      For: by("-since", (it) => duration(page.live.now() - it.since)),
      Progress: progress,
    };
    const keyOf = (it) => `${it.subject} ${it.id} ${it.kind}`;
    const idle = empty("check", "Nothing is in progress", h("p", "Boots, migrations, snapshots and copies of images appear here while they run. Afterwards, they are in the ", link("activity", "activity"), "."));
    return [
      heading("Operations", {}, h("a.button", { href: "#/activity?group=failed" }, "Failed tasks")),
      main && h("div.card.flush",
        main.more > 0 && h("p.hint", `These are the objects with the lowest IDs. ${count(main.more)} more objects are busy.`),
        // Sorting a part would pass it off as the whole.
        !main.rows.length ? idle : main.more ? table(columns, main.rows, keyOf) : wholeTable(page, "sort", columns, main.rows, keyOf)),
    ];
  },
};
