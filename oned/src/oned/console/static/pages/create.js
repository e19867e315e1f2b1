// Creates a virtual machine from a template.

import { h } from "../dom.js";
import { capacity } from "../format.js";
import { pageForm } from "../forms.js";
import { card, empty, heading, link, listQuery, named, pager, searchBox } from "../widgets.js";

const chosenId = ({ params }) => (/^\d{1,9}$/.test(params.template) ? Number(params.template) : null);

export const create = {
  views: (page) => ({ main: { ...listQuery("templates", page), group: "machines" } }),

  render(page, { main }) {
    const title = heading("Create a VM", { parent: ["vms", "Virtual machines"] });
    if (!main) return title;
    page.has.searched ||= Boolean(page.params.search);
    if (!main.total && !page.has.searched && chosenId(page) === null) {
      const advice = h("p", "Take an app from the ", link("apps", "marketplace"), ", or ", link("templates", "create a template"), ".");
      return [title, h("div.card", empty("images", "No templates yet", advice))];
    }
    if (main.total === 1 && chosenId(page) === null) setTimeout(() => page.set({ template: String(main.rows[0].id) }));
    const option = (it) =>
      h("button.option", { "data-key": it.id, "aria-pressed": String(it.id === chosenId(page)), onclick: () => page.set({ template: String(it.id) }) },
        named(it.name, [capacity(it), it.description].filter(Boolean).join(" · ")));
    const options = main.rows.length ? h("div.options", main.rows.map(option)) : h("p.muted", "Nothing matches.");
    const done = ({ id }) => page.path === location.hash.slice(2).split("?")[0] && (location.hash = `#/vms/${id}`);
    const settings = chosenId(page) === null ? h("p.muted", "Choose a template first.") : pageForm(page, { form: "vm-create", id: chosenId(page) }, { done });
    return [title, h("div.creation", card("Template", searchBox(page, "Search templates"), options, pager(page, main.total)), card("Settings", settings))];
  },
};
