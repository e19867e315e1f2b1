// Creates a virtual machine from a template, or installs one from an ISO.

import { h } from "../dom.js";
import { capacity } from "../format.js";
import { chooseNew, pageForm } from "../forms.js";
import { uploadImage } from "../uploads.js";
import { card, heading, link, listQuery, named, pager, searchBox } from "../widgets.js";

const idIn = (text) => (/^\d{1,9}$/.test(text) ? Number(text) : null);

/** Upload an ISO while the form stays as it is, and choose the ISO once it is ready. */
const uploadIso = () => uploadImage((id) => {
  const select = document.querySelector(".creation [name=IMAGE_ID]");
  if (select) chooseNew(select, id);
});

function settings(page, target, tab = "") {
  const done = ({ id }) => page.path === location.hash.slice(2).split("?")[0] && (location.hash = `#/vms/${id}${tab}`);
  return card("Settings", pageForm(page, target, { done, kept: "NAME" }));
}

function fromIso(page) {
  const values = idIn(page.params.iso) === null ? {} : { IMAGE_ID: page.params.iso };
  return [
    card("ISO",
      h("p", "The VM gets an empty disk, boots the ISO, and opens at its screen. Once a system is on the disk, it boots that instead."),
      page.account.may_create.includes("images") && h("div", h("button", { onclick: uploadIso }, "Upload an ISO"))),
    settings(page, { form: "vm-install", values }, "/screen"),
  ];
}

function fromTemplate(page, main) {
  const chosen = idIn(page.params.template);
  page.has.searched ||= Boolean(page.params.search);
  if (!main.total && !page.has.searched && chosen === null) {
    return card("No templates yet", h("p", "Take an app from the ", link("apps", "marketplace"), ", ", link("vms/new?iso=any", "install from an ISO"), ", or ", link("templates", "create a template"), "."));
  }
  if (main.total === 1 && chosen === null) setTimeout(() => page.set({ template: String(main.rows[0].id) }));
  const option = (it) =>
    h("button.option", { "data-key": it.id, "aria-pressed": String(it.id === chosen), onclick: () => page.set({ template: String(it.id) }) },
      named(it.name, [it.owner, `#${it.id}`, capacity(it), it.description].filter(Boolean).join(" · ")));
  const options = main.rows.length ? h("div.options", main.rows.map(option)) : h("p.muted", "Nothing matches.");
  return [
    card("Template", searchBox(page, "Search templates"), options, pager(page, main.total)),
    chosen === null ? card("Settings", h("p.muted", "Choose a template first.")) : settings(page, { form: "vm-create", id: chosen }),
  ];
}

export const create = {
  views: (page) => ({ main: { ...listQuery("templates", page), group: "machines" } }),

  render: (page, { main }) => [
    heading("Create a VM", { parent: ["vms", "Virtual machines"] }),
    h("nav.tabs", { "aria-label": "Source" },
      h("a", { href: "#/vms/new", "aria-current": !page.params.iso && "page" }, "From a template"),
      h("a", { href: "#/vms/new?iso=any", "aria-current": Boolean(page.params.iso) && "page" }, "Install from an ISO")),
    main && h("div.creation", page.params.iso ? fromIso(page) : fromTemplate(page, main)),
  ],
};
