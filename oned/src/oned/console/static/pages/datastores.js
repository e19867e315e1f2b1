// The list of datastores, and one datastore with its images.

import { h } from "../dom.js";
import { count, words } from "../format.js";
import { badge, by, callout, facts, heading, inline, listCard, mono, muted, paging, toneOf } from "../widgets.js";
import { addButton, buttonFor, deleteButton, factsCard, listPage, nameColumn, ownerFacts, trouble } from "./common.js";
import { space } from "./hosts.js";
import { backupColumns, imageColumns } from "./images.js";

const stateOf = (it) => (it.lacks_storage ? badge("warn", "No storage") : badge(toneOf(it.state), words(it.state)));
const STORAGES = { local: "Storage host", ssh: "Storage host", shared: "Shared mount", qcow2: "Shared mount", ceph: "Ceph", lvm: "LVM", fs_lvm_ssh: "LVM", dummy: "Simulated" };
function storageOf({ group, driver, backend }) {
  const name = group === "backup" ? backend : driver;
  return group === "system" && ["local", "ssh"].includes(name) ? "Each host's disk" : STORAGES[name] ?? name;
}
const spaceOf = (it) => space(it.free_mb, it.total_mb) || muted(it.group === "system" ? "On each host" : "Not measured");

export const datastores = listPage("datastores", {
  title: "Datastores",
  columns: () => ({
    Name: nameColumn("datastores"),
    State: by("state", (it) => [stateOf(it), it.error && h("small.note", inline(it.error)), it.orphans && h("small.note", "Has files without a VM")]),
    Type: by("group", (it) => [words(it.group), !it.lacks_storage && muted(` · ${storageOf(it)}`)]),
    Images: by("images", (it) => it.group !== "system" && count(it.images)),
    "Free space": by("free_mb", spaceOf),
  }),
  buttons: () => addButton("Add datastore", "datastore-create", "datastores"),
  advice: "A datastore holds images, disks or backups. None is shared with you.",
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
      heading(main.name, { parent: ["datastores", "Datastores"], beside: stateOf(main) },
        main.may_manage && [buttonFor(main)("Set storage", "datastore-storage", { style: main.lacks_storage ? "primary" : "" }), main.id > 0 && deleteButton("datastore", main, "datastores")]),
      main.lacks_storage && callout("warn", "It cannot take images yet", h("p", "Servers keep no images. ", main.may_manage ? "Choose Set storage to say where they go." : "An administrator has to say where they go.")),
      main.error && callout("bad", "This datastore has a problem", h("p.text", inline(main.error))),
      trouble("info", "Files that belong to no VM", main.orphans),
      factsCard(facts({
        ...ownerFacts(main), Type: words(main.group), Storage: !main.lacks_storage && storageOf(main), Space: spaceOf(main),
        ...(main.may_manage && { "Storage host": main.bridge, "Backup server": main.server, Path: mono(main.path) }),
      })),
      main.group === "system" ? h("p.muted", "A system datastore holds the disks of VMs while they are on a host.")
        : listCard(page, title, content, columns, others > 0 ? "None that you may see." : "None."),
      others > 0 && content.total > 0 && h("p.muted", `It has ${count(others)} more that you may not see.`),
    ];
  },
};
