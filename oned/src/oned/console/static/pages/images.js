// The list of images, and the page of an image or a backup.

import { h } from "../dom.js";
import { MB, bytes, count, moment, plural, words } from "../format.js";
import { continueUpload, isUploading, uploadImage } from "../uploads.js";
import { by, callout, card, facts, heading, link, listCard, mono, muted, named, paging, reference, state, wholeTable } from "../widgets.js";
import { addButton, ageColumn, buttonFor, deleteButton, factsCard, listPage, nameColumn, ownerButtons, ownerColumn, ownerFacts, trouble } from "./common.js";
import { progress } from "./operations.js";
import { vmColumns } from "./vms.js";

const TYPES = { OS: "OS disk", CDROM: "CD-ROM", DATABLOCK: "Data disk", RAMDISK: "RAM disk", CONTEXT: "Context file" };
const typeOf = (it) => [TYPES[it.type] ?? words(it.type), it.persistent > 0 && muted(" · persistent")];
const stateColumn = by("group", (it) => [state(it), it.group === "error" && h("small.note", it.error)]);
const sizeColumn = by("size_mb", (it) => bytes(it.size_mb * MB));
const savedVm = (it) => it.vm !== null && reference("vms", it.vm, it.vm_name, "A VM");

/** The zone names a backup by its VM's ID and the time in UTC, as in "3 29-Dec 20.04.20". */
const nameOf = (it) => (it.type === "BACKUP" && /^\d+ \d\d-\w{3} [\d.]{8}$/.test(it.name) ? `${it.vm_name ?? "Backup"}, ${moment(it.created)}` : it.name);

export const imageColumns = () => ({
  Name: nameColumn("images"), State: stateColumn, Owner: ownerColumn, Type: by("type", typeOf), Datastore: by("datastore"), Size: sizeColumn,
  "Used by": by("vms", (it) => it.vms > 0 && plural(it.vms, "VM")),
});

export const backupColumns = (page) => ({
  Name: by("name", (it) => named(link(`images/${it.id}`, nameOf(it)), `#${it.id}`)), State: stateColumn, Owner: ownerColumn, Of: by("vm", savedVm), Datastore: by("datastore"), Size: sizeColumn,
  "Restore points": by("increments", (it) => count(it.increments || 1)),
  Age: ageColumn(page),
});

export const images = listPage("images", {
  title: "Images",
  columns: imageColumns,
  buttons: () => [addButton("Add empty image", "image-create", "images", ""), addButton("Download from a URL", "image-download", "images", ""), h("button.primary", { onclick: () => uploadImage() }, "Upload image")],
  advice: ["Upload a disk or an ISO, or take one from the ", link("apps", "marketplace"), "."],
});

export const image = {
  views: (page) => ({
    main: { view: "image", id: page.id },
    work: { view: "operations", image: page.id },
    vms: { view: "vms", image: page.id, ...paging(page) },
  }),

  render(page, { main: shown, work, vms }) {
    if (!shown) return null;
    const main = { ...shown, name: nameOf(shown) };
    const [button, isBackup] = [buttonFor(main), main.type === "BACKUP"];
    const section = (page.has.section = isBackup ? "backups" : "images");
    const restore = (label, options) => button(label, "image-restore", { ...options, done: ({ id }) => (location.hash = `#/templates/${id}`) });
    const buttons = isBackup
      ? [restore("Restore as template"), main.may_manage && deleteButton("image", main, section)]
      : main.may_manage && [["OS", "DATABLOCK"].includes(main.type) && button("Set persistence", "image-persistent"), ownerButtons("image", main, section)];
    const install = main.type === "CDROM" && ["ready", "used"].includes(main.group) && h("a.button.primary", { href: `#/vms/new?iso=${main.id}` }, "Install a VM");
    const when = { Taken: by("time", (it) => moment(it.time)), Size: sizeColumn };
    const snapshots = { Name: by("name", (it) => it.name || `Snapshot ${it.id}`), ...when };
    const chain = {
      Point: by("id", (it) => `${it.id} · ${it.type === "FULL" ? "full" : "increment"}`), ...when,
      Actions: (it) => restore("Restore", { item: it.id, style: "small", label: `Restore point ${it.id} as a template` }),
    };
    const others = !isBackup && vms ? main.vms - vms.total : 0;
    return [
      heading(main.name, { parent: [section, words(section)], beside: state(main), detail: main.description }, install, buttons),
      trouble("bad", "This image cannot be used", main.group === "error" && (main.error || "It has failed.")),
      trouble("warn", "Warning", main.warning),
      main.awaits_upload && main.may_manage && !isUploading(main.id) &&
        callout("info", "This image waits for the rest of its file",
          h("p", "If its upload was interrupted, choose the same file again."),
          h("div", h("button", { onclick: () => continueUpload(main) }, "Continue upload"))),
      work?.rows.length > 0 && card("In progress", work.rows.map(progress)),
      factsCard(facts({
        ...ownerFacts(main), Type: !isBackup && typeOf(main), Of: savedVm(main), Size: bytes(main.size_mb * MB), Format: !isBackup && main.format,
        Datastore: link(`datastores/${main.datastore_id}`, main.datastore), Created: moment(main.created),
        From: main.app || (!isBackup && main.path && mono(main.path)),
      })),
      main.chain.length > 0 && card("Restore points", wholeTable(page, "points", chain, main.chain)),
      main.snapshots.length > 0 && card("Snapshots", wholeTable(page, "snapshots", snapshots, main.snapshots)),
      !isBackup && listCard(page, "Virtual machines", vms, vmColumns(page), others > 0 ? "None that you may see." : "No VM uses this image."),
      others > 0 && vms.total > 0 && h("p.muted", `It is also used by ${plural(others, "VM")} that this list does not have.`),
    ];
  },
};
