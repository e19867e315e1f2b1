// The list of datastores, and one datastore with its images.

import { h } from "../dom.js";
import { count, words } from "../format.js";
import { badge, by, callout, facts, heading, inline, listCard, muted, paging, toneOf } from "../widgets.js";
import { factsCard, listPage, nameColumn, ownerFacts, trouble } from "./common.js";
import { space } from "./hosts.js";
import { backupColumns, imageColumns } from "./images.js";

const stateOf = (it) => badge(toneOf(it.state), words(it.state));
const spaceOf = (it) => space(it.free_mb, it.total_mb) || muted(it.group === "system" ? "On each host" : "Not measured");

export const datastores = listPage("datastores", {
  title: "Datastores",
  columns: () => ({
    Name: nameColumn("datastores"),
    State: by("state", (it) => [stateOf(it), it.error && h("small.note", inline(it.error)), it.orphans && h("small.note", "Has files without a VM")]),
    Type: by("group", (it) => [words(it.group), it.driver !== "-" && muted(` · ${it.driver}`)]),
    Images: by("images", (it) => it.group !== "system" && count(it.images)),
    "Free space": by("free_mb", spaceOf),
  }),
  advice: ["None is shared with you. Administrators add one with ", h("code", "onedatastore create"), "."],
});

export const datastore = {
  views: (page) => ({
    main: { view: "datastore", id: page.id },
    images: { view: "images", datastore: page.id, ...paging(page) },
    backups: { view: "backups", datastore: page.id, ...paging(page) },
  }),

  render(page, { main, images, backups }) {
    if (!main) return null;
    const [title, content, { Datastore, ...columns }] = main.group === "backup" ? ["Backups", backups, backupColumns(page)] : ["Images", images, imageColumns()];
    const others = content ? main.images - content.total : 0;
    return [
      heading(main.name, { parent: ["datastores", "Datastores"], beside: stateOf(main) }),
      main.error && callout("bad", "This datastore has a problem", h("p.text", inline(main.error))),
      trouble("info", "Files that belong to no VM", main.orphans),
      factsCard(facts({ ...ownerFacts(main), Type: words(main.group), Storage: main.backend !== "-" && main.backend, Transfer: main.driver !== "-" && main.driver, Space: spaceOf(main) })),
      main.group === "system" ? h("p.muted", "A system datastore holds the disks of VMs while they are on a host.")
        : listCard(page, title, content, columns, others > 0 ? "None that you may see." : "None."),
      others > 0 && content.total > 0 && h("p.muted", `It has ${count(others)} more that you may not see.`),
    ];
  },
};
