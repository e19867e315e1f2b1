// Creates a virtual machine from a template.

import { act } from "../actions.js";
import { h } from "../dom.js";
import { capacity } from "../format.js";
import { card, command, empty, heading, listQuery, named, pager, searchBox } from "../widgets.js";

const chosenId = ({ params }) => (/^\d{1,9}$/.test(params.template) ? Number(params.template) : null);

export const create = {
  views: (page) => ({
    main: listQuery("templates", page),
    ...(chosenId(page) !== null && { template: { view: "template", id: chosenId(page) } }),
  }),

  render(page, { main, template }) {
    const title = heading("Create a VM", { parent: ["vms", "Virtual machines"] });
    if (!main) return title;
    page.has.searched ||= Boolean(page.params.search);
    if (!main.total && !page.has.searched) {
      const advice = h("p", "Ask an administrator to share one with you, or create your own:");
      return [title, h("div.card", empty("images", "No templates yet", advice, command("onetemplate create --name small --cpu 1 --memory 1G --disk IMAGE --nic NETWORK")))];
    }
    if (main.total === 1 && chosenId(page) === null) setTimeout(() => page.set({ template: String(main.rows[0].id) }));
    const option = (it) =>
      h("button.option", { "data-key": it.id, "aria-pressed": String(it.id === chosenId(page)), onclick: () => page.set({ template: String(it.id) }) },
        named(it.name, [capacity(it), it.description].filter(Boolean).join(" · ")));
    const options = main.rows.length ? h("div.options", main.rows.map(option)) : h("p.muted", "Nothing matches.");
    const settings = template?.id === chosenId(page) ? form(page, template) : h("p.muted", page.live.answers.template?.error ?? "Choose a template first.");
    return [title, h("div.columns", card("Template", searchBox(page, "Search templates"), options, pager(page, main.total)), card("Settings", settings))];
  },
};

function form(page, template) {
  const { has } = page;
  const onsubmit = async (event) => {
    event.preventDefault();
    const given = new FormData(event.target);
    const asked = template.inputs.filter(({ kind }) => kind !== "fixed");
    const inputs = Object.fromEntries(asked.map(({ name }) => [name, given.getAll(`input ${name}`).join(",")]));
    const action = { action: "create", id: template.id, name: given.get("vm").trim(), hold: given.has("hold"), inputs };
    Object.assign(has, { isSending: true, error: "" });
    page.redraw();
    const answer = await act(page.live, `Create VM: ${action.name || template.name}`, action, { reportsRefusal: false });
    Object.assign(has, { isSending: false, error: answer.error });
    if (answer.ok || answer.is_unknown) location.hash = answer.ok ? `#/vms/${answer.id}` : "#/vms";
    page.redraw();
  };
  return h("form", { "data-key": template.id, onsubmit },
    h("label", "Name", h("input", { name: "vm", maxlength: 128, placeholder: `${template.name}-ID`, autocomplete: "off" })),
    template.inputs.map(field),
    h("label.check", { "data-key": "hold" }, h("input", { type: "checkbox", name: "hold" }), "Hold it: do not start it yet"),
    h("p.problem", { role: "alert" }, has.error),
    h("button.primary", { disabled: Boolean(has.isSending) }, "Create VM"));
}

/** One of the template's USER_INPUTS. */
function field({ name, kind, description, choices, default: preset, is_mandatory }) {
  const common = { name: `input ${name}`, required: is_mandatory && kind !== "fixed" };
  const [min, max] = kind.startsWith("range") ? choices.split("..") : [];
  let control;
  if (kind === "boolean" || kind.startsWith("list")) {
    const isBoolean = kind === "boolean";
    const multiple = kind === "list-multiple";
    const chosen = (isBoolean ? preset.toUpperCase() : preset).split(",").map((it) => it.trim());
    const options = isBoolean ? ["YES", "NO"] : choices.split(",").map((it) => it.trim());
    if (!multiple && !(is_mandatory && options.includes(chosen[0]))) options.unshift("");
    control = h("select", { ...common, multiple }, options.map((it) => h("option", { value: it, selected: chosen.includes(it) }, it)));
  } else if (kind === "text64") {
    control = h("textarea", { ...common, rows: 4 }, preset);
  } else if (/^(number|range)/.test(kind)) {
    control = h("input", { ...common, type: "number", value: preset, min, max, step: kind.endsWith("float") ? "any" : 1 });
  } else {
    const type = kind === "password" ? "password" : "text";
    control = h("input", { ...common, type, value: preset, readonly: kind === "fixed", autocomplete: type === "text" ? "off" : "new-password" });
  }
  const hints = [description && name, max && `${min} to ${max}`, !is_mandatory && "optional"].filter(Boolean).join(" · ");
  return h("label", { "data-key": name }, h("span", description || name, " ", h("small", hints)), control);
}
