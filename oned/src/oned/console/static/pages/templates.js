// The list of VM templates, and one template.

import { h } from "../dom.js";
import { capacity, moment } from "../format.js";
import { by, card, command, facts, heading, link } from "../widgets.js";
import { addButton, ageColumn, buttonFor, factsCard, listPage, nameColumn, ownerButtons, ownerColumn, ownerFacts } from "./common.js";

export const templates = listPage("templates", {
  title: "Templates",
  columns: (page) => ({
    Name: nameColumn("templates"),
    Owner: ownerColumn,
    Description: by("description", (it) => it.description && h("span.note", it.description)),
    Size: by("memory_mb", capacity),
    Age: ageColumn(page),
  }),
  buttons: () => addButton("Add template", "template-create", "templates"),
  advice: ["Add a template, which describes a VM, or import one from the ", link("apps", "marketplace"), "."],
});

export const template = {
  views: ({ id }) => ({ main: { view: "template-text", id } }),

  render: (page, { main }) => main && [
    heading(main.name, { parent: ["templates", "Templates"], detail: main.description },
      !main.is_router && h("a.button.primary", { href: `#/vms/new?template=${main.id}` }, "Create VM"),
      main.may_manage && [buttonFor(main)("Edit", "template-edit"), ownerButtons("template", main, "templates")]),
    factsCard(facts({ ...ownerFacts(main), Size: capacity(main), For: main.is_router && "Virtual routers", Created: moment(main.created) })),
    card("Attributes", main.text ? command(main.text) : h("p.muted", "None.")),
  ],
};
