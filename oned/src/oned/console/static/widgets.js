// The parts that pages are made of.

import { h } from "./dom.js";
import { count, words } from "./format.js";

export const PAGE_ROWS = 50;

const ICONS = {
  zone: "M12 3a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M5 16a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5m14 0a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M10.7 8l-4.4 8m7-8 4.4 8M7.5 18.5h9",
  vms: "M3 5h18v11H3zm6 15h6m-3-4v4",
  operations: "M3 12h4l3-7 4 14 3-7h4",
  hosts: "M4 4h16v7H4zm0 9h16v7H4zm4-5.5h.5m-.5 9h.5",
  datastores: "M5 6c0-4 14-4 14 0S5 10 5 6v12c0 4 14 4 14 0V6M5 12c0 4 14 4 14 0",
  images: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18m0 7a2 2 0 1 0 0 4 2 2 0 0 0 0-4",
  networks: "M9 3h6v5H9zM3 16h6v5H3zm12 0h6v5h-6zM12 8v4m-6 4v-4h12v4",
  quotas: "M12 3a9 9 0 1 0 9 9h-9zm4 0v5h5a7 7 0 0 0-5-5",
  theme: "M20 14A8 8 0 1 1 10 4a6.5 6.5 0 0 0 10 10",
  logout: "M10 4H5v16h5m5-12 4 4-4 4m4-4H10",
  check: "m5 12 5 5 9-10",
};

export const icon = (name) => h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: ICONS[name] }));

const TONES = {
  good: ["running", "on", "ready", "used"],
  info: ["busy", "checking"],
  warn: ["waiting"],
  bad: ["failed", "error"],
};

export const toneOf = (group) => Object.keys(TONES).find((tone) => TONES[tone].includes(group)) ?? "plain";
export const badge = (tone, text) => h(`span.badge.${tone}`, text);
export const state = (row) => badge(toneOf(row.group), words(row.state ?? row.group));
export const link = (path, ...text) => h("a", { href: `#/${path}` }, text);
export const muted = (...text) => h("span.muted", text);
export const mono = (...text) => h("span.mono", text);
export const command = (text) => h("pre", text);

/** Text whose `commands` are in backticks. */
export const inline = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", part) : part));

/** A name with a second, smaller line. */
export const named = (name, detail) => h("div.named", h("bdi", name), detail && h("small", detail));

export const heading = (title, { parent, detail, beside } = {}, ...buttons) =>
  h("header.heading", { "data-key": "heading" },
    h("div",
      parent && h("p.parent", link(...parent)),
      h("div.title", h("h1", { tabindex: -1 }, title), beside),
      detail && h("p.muted", detail)),
    h("div.buttons", buttons));

export const card = (title, ...content) => h("section.card", { "data-key": title }, h("h2", title), content);

export const callout = (tone, title, ...content) =>
  h(`div.callout.${tone}`, { "data-key": title }, h("strong", title), content);

export const empty = (symbol, title, ...content) => h("div.empty", icon(symbol), h("strong", title), content);

export const facts = (pairs) =>
  h("dl.facts", Object.entries(pairs).map(([name, value]) => (value || value === 0) && h("div", h("dt", name), h("dd", value))));

/** A bar with a caption. It turns amber and red as it fills, unless it shows progress. */
export function meter(used, most, caption, { isProgress = false } = {}) {
  const part = most > 0 ? used / most : Number(used > 0);
  const tone = isProgress || part < 0.8 ? "" : part < 0.95 ? "warn" : "bad";
  return h("div.meter", h(`progress.${tone}`, { value: Math.min(part, 1), max: 1, "aria-label": caption }), h("small", caption));
}

/** The columns map each title to a function of the row. On a phone, each row becomes a card. */
export function table(columns, rows, keyOf = (row) => row.id) {
  const entries = Object.entries(columns);
  return h("table",
    h("thead", h("tr", entries.map(([title]) => h("th", { scope: "col" }, title)))),
    h("tbody", rows.map((row) =>
      h("tr", { "data-key": keyOf(row) }, entries.map(([title, cell]) => h("td", { "data-label": title }, cell(row)))))));
}

export function pager(page, total) {
  const offset = page.offset;
  const button = (label, to, disabled) => h("button", { disabled, onclick: () => page.set({ offset: to }) }, label);
  const range = offset < total ? `${count(offset + 1)}–${count(Math.min(offset + PAGE_ROWS, total))}` : "0";
  return (total > PAGE_ROWS || offset > 0) &&
    h("div.pager", { "data-key": "pager" },
      muted(`${range} of ${count(total)}`),
      button("Previous", Math.max(offset - PAGE_ROWS, 0), !offset),
      button("Next", offset + PAGE_ROWS, offset + PAGE_ROWS >= total));
}

/** A row of buttons, of which one is chosen. */
export const choices = (label, options, chosen, choose) =>
  h("div.chips", { role: "group", "aria-label": label },
    options.map(([value, ...text]) =>
      h("button", { "data-key": value, "aria-pressed": String(value === chosen), onclick: () => choose(value) }, text)));

let typing;
export const searchBox = (page, label) =>
  h("input.search", {
    type: "search", placeholder: label, "aria-label": label, maxlength: 200, value: page.params.search,
    oninput: ({ target }) => {
      clearTimeout(typing);
      typing = setTimeout(() => target.isConnected && page.set({ search: target.value, offset: 0 }), 150);
    },
  });

/** The query for a list, from the page's URL. */
export const listQuery = (view, page) =>
  ({ view, search: (page.params.search ?? "").slice(0, 200), group: page.params.group ?? "", offset: page.offset });

/** A list with its search, filters and pages. `nothing` is shown if there is nothing at all. */
export function list(page, data, { search, columns, nothing }) {
  const { group = "", search: typed } = page.params;
  const all = Object.values(data?.counts ?? {}).reduce((sum, each) => sum + each, 0);
  if (data && !all && !typed && !page.has.searched) return h("div.card", { "data-key": "nothing" }, nothing);
  page.has.searched ||= Boolean(typed);
  const groups = Object.entries(data?.counts ?? {}).filter(([name, number]) => name !== "all" && (number || name === group));
  const options = [["", all], ...groups].map(([name, number]) => [name, words(name || "all"), h("span.count", count(number))]);
  const filters = groups.length > 0 && choices("Filter", options, group, (name) => page.set({ group: name, offset: 0 }));
  const rows = data?.rows.length ? table(columns, data.rows) : h("p.empty", data ? "Nothing matches." : "Loading…");
  return h("div.card.flush", { "data-key": "list" }, h("div.toolbar", searchBox(page, search), filters), rows, data && pager(page, data.total));
}
