// Draws the fields of a form as the server describes them, and reads their values.

import { daytime } from "./daytime.js";
import { h } from "./dom.js";

const UNITS = ["B", "KB", "MB", "GB", "TB"];

/** Split a size into a whole number and the largest unit that allows one. */
function split(text, unit) {
  let [number, power] = [Number(text), UNITS.indexOf(unit)];
  if (!text) return ["", "GB"];
  while (number > 0 && number % 1024 === 0 && power < UNITS.length - 1) [number, power] = [number / 1024, power + 1];
  return [number, UNITS[power]];
}

const localTime = (seconds) => new Date((seconds - new Date(seconds * 1000).getTimezoneOffset() * 60) * 1000).toISOString().slice(0, 16);
const optionText = ({ label, detail }) => (detail ? `${label} (${detail})` : label);
const input = (type) => (field, common) => h("input", { ...common, type, value: field.value, autocomplete: "off" });

/** Each control has `draw(field, attributes)`, and `read(elements)` unless it has one plain value. */
const CONTROLS = {
  text: { draw: input("text") },
  password: { draw: (field, common) => h("input", { ...common, type: "password", value: field.value, autocomplete: "new-password" }) },
  fixed: { draw: (field, common) => input("text")(field, { ...common, readonly: true }) },
  hidden: { draw: input("hidden") },
  lines: { draw: (field, common) => h("textarea", { ...common, rows: 3, spellcheck: "false" }, field.value) },
  file: { draw: (field, common) => h("input", { ...common, type: "file" }), read: ([it]) => it.files[0]?.name ?? "" },
  number: {
    draw: (field, common) => input("number")(field, { ...common, min: field.min, max: field.max, step: field.step }),
    read: ([it]) => (it.validity.badInput ? "?" : it.value),
  },
  time: {
    draw: (field, common) => h("input", { ...common, type: "datetime-local", value: field.value && localTime(Number(field.value)) }),
    read: ([it]) => it.value && String(Math.floor(new Date(it.value) / 1000)),
  },
  daytime,
  check: {
    draw: (field, common) => h("input", { ...common, type: "checkbox", checked: field.value === "YES" }),
    read: ([it]) => (it.checked ? "YES" : "NO"),
  },
  select: {
    draw: ({ options, value, is_required }, common) =>
      h("select", common,
        !is_required && !options.some((it) => !it.value) && h("option", { value: "", "data-key": "" }, "None"),
        options.map((it) => h("option", { value: it.value, "data-key": it.value, selected: it.value === value }, optionText(it)))),
  },
  suggest: {
    draw: (field, common) => [
      input("text")(field, { ...common, list: `${common.id}-list`, inputmode: "numeric" }),
      h("datalist", { id: `${common.id}-list` }, field.options.map((it) => h("option", { value: it.value }, optionText(it)))),
      h("small", "Type an ID. Only the newest are suggested."),
    ],
  },
  several: {
    draw: ({ name, options, value }, { id }) =>
      h("div.several", { id, role: "group", "aria-labelledby": `${id}-label` }, options.map((it) =>
        h("label.check", { "data-key": it.value },
          h("input", { type: "checkbox", name, value: it.value, checked: value.split(",").includes(it.value) }), optionText(it)))),
    read: (boxes) => boxes.filter((it) => it.checked).map((it) => it.value).join(","),
  },
  size: {
    draw(field, common) {
      const [number, unit] = split(field.value, field.unit);
      const units = UNITS.slice(UNITS.indexOf(field.unit)).map((it) => h("option", { selected: it === unit }, it));
      return h("div.size",
        h("input", { ...common, type: "number", min: 0, step: "any", value: number }),
        h("select", { name: field.name, "aria-label": `Unit of ${field.label}` }, units));
    },
    read: ([number, unit]) => (number.validity.badInput ? "?" : number.value && `${number.value} ${unit.value}`),
  },
};

/** The present value of a field in a form element. */
export function valueOf(form, field) {
  const elements = [...form.querySelectorAll("[name]")].filter((it) => it.name === field.name);
  return CONTROLS[field.control].read?.(elements) ?? elements[0].value;
}

/** The present values of some fields in a form element, by name. */
export const valuesOf = (form, fields) => Object.fromEntries(fields.map((field) => [field.name, valueOf(form, field)]));

/** A field's value in words. */
function wording({ control, value, options, unit }) {
  if (control === "check") return value === "YES" ? "Yes" : "No";
  if (control === "size" && value) return split(value, unit).join(" ");
  const labels = (control === "several" ? value.split(",") : [value]).map((each) => options.find((it) => it.value === each)?.label ?? each);
  return labels.join(", ") || "Empty";
}

/** The value that a field has got while its user typed another. `settle(keepsOwn)` takes their choice. */
export const drawConflict = (field, settle) =>
  h("div.conflict.callout.warn", { role: "group", "aria-label": `New value of ${field.label}` },
    h("small", "New value"),
    field.control === "lines" ? h("pre", { tabindex: 0 }, wording(field)) : h("b", wording(field)),
    h("div",
      h("button", { type: "button", onclick: () => settle(false) }, "Use the new value"),
      h("button", { type: "button", onclick: () => settle(true) }, "Keep mine")));

/** A field with its label, hint, problem and conflict. `prefix` makes its IDs unique. */
export function drawField(field, prefix, problem, conflict) {
  const id = `${prefix}-${encodeURIComponent(field.name)}`;
  const control = CONTROLS[field.control].draw(field, {
    id, name: field.name, "aria-required": field.is_required && "true", "aria-invalid": Boolean(problem) && "true",
    "aria-describedby": `${id}-hint ${id}-problem`,
  });
  if (field.control === "hidden") return control;
  const label = field.control === "check" ? h("label.check", control, field.label) : [h("label", { id: `${id}-label`, for: id }, field.label), control];
  return h(`div.field.is-${field.control}`, { "data-key": `${field.name} ${field.control}` },
    label,
    h("small", { id: `${id}-hint`, "data-key": "hint" }, field.hint),
    h("p.problem", { id: `${id}-problem`, role: "alert" }, problem),
    conflict);
}
