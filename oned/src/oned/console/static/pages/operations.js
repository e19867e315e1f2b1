// What is in progress on VMs and images.

import { h } from "../dom.js";
import { count, duration, words } from "../format.js";
import { badge, empty, heading, link, meter, muted, named, table } from "../widgets.js";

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
      Object: (it) => (it.subject === "vm" ? named(link(`vms/${it.id}`, it.name), `VM ${it.id}`) : named(link(`images?search=${it.id}`, it.name), `Image ${it.id}`)),
      Operation: (it) => named(words(it.kind), it.user && `by ${it.user}`),
      Step: (it) => words(it.step),
      Host: (it) => it.host,
      For: (it) => duration(page.live.now() - it.since),
      Progress: progress,
    };
    const idle = empty("check", "Nothing is in progress", h("p", "Boots, migrations, snapshots and copies of images appear here while they run."));
    return [
      heading("Operations"),
      main && h("div.card.flush",
        main.rows.length ? table(columns, main.rows, (it) => `${it.subject} ${it.id} ${it.kind}`) : idle,
        main.more > 0 && h("p.hint", `${count(main.more)} more objects are busy.`)),
    ];
  },
};
