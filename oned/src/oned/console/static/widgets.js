// The parts that pages are made of.

import { h } from "./dom.js";
import { count, words } from "./format.js";

export const PAGE_ROWS = 50;

const ICONS = {
  overview: "M4 4h7v9H4zm11 0h5v5h-5zM4 17h7v3H4zm11-4h5v7h-5z",
  activity: "M9 6h11M9 12h11M9 18h11M4 6h1m-1 6h1m-1 6h1",
  zone: "M12 3a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M5 16a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5m14 0a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5M10.7 8l-4.4 8m7-8 4.4 8M7.5 18.5h9",
  vms: "M3 5h18v11H3zm6 15h6m-3-4v4",
  operations: "M3 12h4l3-7 4 14 3-7h4",
  manual: "M12 6c-2-2-5-2-8-2v14c3 0 6 0 8 2 2-2 5-2 8-2V4c-3 0-6 0-8 2v14",
  hosts: "M4 4h16v7H4zm0 9h16v7H4zm4-5.5h.5m-.5 9h.5",
  availability: "M12 20 4.5 12.5A4.8 4.8 0 0 1 12 6.5a4.8 4.8 0 0 1 7.5 6z",
  datastores: "M5 6c0-4 14-4 14 0S5 10 5 6v12c0 4 14 4 14 0V6M5 12c0 4 14 4 14 0",
  images: "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18m0 7a2 2 0 1 0 0 4 2 2 0 0 0 0-4",
  networks: "M9 3h6v5H9zM3 16h6v5H3zm12 0h6v5h-6zM12 8v4m-6 4v-4h12v4",
  quotas: "M12 3a9 9 0 1 0 9 9h-9zm4 0v5h5a7 7 0 0 0-5-5",
  templates: "M8 8h12v12H8zm8 0V4H4v12h4",
  backups: "M4 12a8 8 0 1 0 2.5-5.8L4 8.5M4 4v4.5h4.5M12 8v4l3 2",
  apps: "M5 8h14l-1 12H6zm4 3V7a3 3 0 0 1 6 0v4",
  secgroups: "M12 3 5 6v6c0 4 3 7.5 7 9 4-1.5 7-5 7-9V6z",
  cost: "M3 7h18v11H3zm9 3a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5",
  users: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M5 20c0-7 14-7 14 0",
  groups: "M9 5a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7M3 19c0-6 12-6 12 0m0-13.5a3.5 3.5 0 0 1 0 6m3 3.5c2 .7 3 2 3 4",
  menu: "M4 7h16M4 12h16M4 17h16",
  theme: "M20 14A8 8 0 1 1 10 4a6.5 6.5 0 0 0 10 10",
  logout: "M10 4H5v16h5m5-12 4 4-4 4m4-4H10",
  check: "m5 12 5 5 9-10",
};

export const icon = (name) => h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: ICONS[name] }));

const TONES = {
  good: ["running", "on", "ready", "used", "enabled"],
  info: ["busy", "checking"],
  warn: ["waiting", "pending"],
  bad: ["failed", "error"],
};

export const toneOf = (group) => Object.keys(TONES).find((tone) => TONES[tone].includes(group)) ?? "plain";
export const badge = (tone, text) => h(`span.badge.${tone}`, text);
export const state = (row) => badge(toneOf(row.group), row.state_label ?? words(row.state ?? row.group));
export const link = (path, ...text) => h("a", { href: `#/${path}` }, text);
export const muted = (...text) => h("span.muted", text);
export const mono = (...text) => h("span.mono", text);
export const command = (text) => h("pre", text);

export const manualLink = (page, section, ...text) => link(`manual?${new URLSearchParams(section ? { page, section } : { page })}`, text);

/** Text in which each 'onezone manual PAGE#section' becomes a link to that page. */
export const cited = (text) =>
  text.split(/['`]onezone manual ([\w/.#-]+)['`]/).map((part, index) => {
    const [page, section] = part.split("#");
    return index % 2 ? manualLink(page, section, `the manual (${page})`) : part;
  });

const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", part) : part));

/** Text whose `commands` are in backticks, and which may cite the manual. */
export const inline = (text) => cited(text).map((part) => (typeof part === "string" ? withCode(part) : part));

/** A link to an object. Without a name, it is deleted or not shared with the user. */
export const reference = (path, id, name, noun) => (name ? link(`${path}/${id}`, h("bdi", name)) : muted(noun, " ", h("small", `#${id}`)));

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

/** A column that can be sorted: by this field of its rows, or in the server's order of this name. A minus reverses it. */
export const by = (field, cell = (row) => row[field]) => Object.assign((row) => cell(row), { field });

/**
 * The columns map each title to a function of the row. On a phone, each row becomes a card.
 * `sort` is the present order, with a minus if it is reversed, and `choose` changes it.
 * `lead` has the `head` and the `cell(row)` of a first column without a title.
 */
export function table(columns, rows, keyOf = (row) => row.id, { sort, choose, lead } = {}) {
  const entries = Object.entries(columns);
  const head = ([title, { field, startsDescending }]) => {
    if (!choose || !field) return h("th", { scope: "col" }, title);
    const reversed = field.startsWith("-") ? field.slice(1) : `-${field}`;
    const direction = sort === field ? "ascending" : sort === reversed && "descending";
    const [first, second] = startsDescending ? [reversed, field] : [field, reversed];
    const onclick = () => choose(sort === first ? second : first);
    return h("th.sortable", { scope: "col", "aria-sort": direction }, h("button", { onclick }, title));
  };
  return h("table",
    h("thead", h("tr", lead && h("th.lead", { scope: "col" }, lead.head), entries.map(head))),
    h("tbody", rows.map((row) =>
      h(row.hasLeft ? "tr.left" : "tr", { "data-key": keyOf(row) },
        lead && h("td.lead", lead.cell(row)),
        entries.map(([title, cell]) => h("td", { "data-label": title }, cell(row)))))));
}

/** The options of a `table` that shows a page of a list which the server sorts. */
export const serverOrder = (page) => ({ sort: page.params.sort, choose: (sort) => page.set({ sort, offset: 0 }) });

/** A table that has all its rows, and so is sorted here. `name` tells a page's tables apart. */
export function wholeTable(page, name, columns, rows, keyOf) {
  const sort = page.params[name] ?? "";
  const field = sort.replace(/^-/, "");
  const compare = (a, b) => (typeof a === "number" && typeof b === "number" ? a - b : String(a ?? "").localeCompare(b ?? "", "en", { numeric: true }));
  const sorted = field ? rows.toSorted((a, b) => compare(a[field], b[field]) * (field === sort ? 1 : -1)) : rows;
  return table(columns, sorted, keyOf, { sort, choose: (chosen) => page.set({ [name]: chosen }) });
}

/** Says which part of a list is shown, unless that is all of it. */
export function part({ offset }, total) {
  const range = offset < total ? `${count(offset + 1)}–${count(Math.min(offset + PAGE_ROWS, total))}` : "0";
  return (total > PAGE_ROWS || offset > 0) && `${range} of ${count(total)}`;
}

export function pager(page, total) {
  const offset = page.offset;
  // A disabled button would lose the keyboard's focus.
  const button = (label, to, isOff) => h("button", { "aria-disabled": isOff && "true", onclick: () => isOff || page.set({ offset: to }) }, label);
  return part(page, total) &&
    h("div.pager", { "data-key": "pager" },
      h("span.muted", { role: "status" }, part(page, total)),
      button("Previous", Math.max(Math.min(offset, Math.ceil(total / PAGE_ROWS) * PAGE_ROWS) - PAGE_ROWS, 0), !offset),
      button("Next", offset + PAGE_ROWS, offset + PAGE_ROWS >= total));
}

/** A card with a page of a list that belongs to the page's object. */
export const listCard = (page, title, data, columns, nothing, keyOf, selection) =>
  data && card(title,
    part(page, data.total) && h("small.corner", part(page, data.total)),
    data.total ? table(columns, selection?.rows ?? data.rows, keyOf, { ...serverOrder(page), lead: selection?.lead }) : h("p.muted", nothing),
    selection?.bar,
    pager(page, data.total));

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

/** The order and the page of a list, from the page's URL. */
export const paging = ({ params, offset }) => ({ sort: params.sort?.slice(0, 40), offset });

export const listQuery = (view, page) =>
  ({ view, search: (page.params.search ?? "").slice(0, 200), group: page.params.group ?? "", ...paging(page) });

/**
 * A list with its search, filters and pages. `nothing` is shown if there is nothing at all.
 * `selection` has the table's `rows` and `lead`, and a `bar` to show below it.
 */
export function list(page, data, { search, columns, nothing, selection }) {
  const { group = "", search: typed } = page.params;
  const all = Object.values(data?.counts ?? {}).reduce((sum, each) => sum + each, 0);
  if (data && !all && !typed && !page.has.searched) return h("div.card", { "data-key": "nothing" }, nothing);
  page.has.searched ||= Boolean(typed);
  const groups = Object.entries(data?.counts ?? {}).filter(([name, number]) => name !== "all" && (number || name === group));
  const options = [["", all], ...groups].map(([name, number]) => [name, words(name || "all"), h("span.count", count(number))]);
  const filters = groups.length > 0 && choices("Filter", options, group, (name) => page.set({ group: name, offset: 0 }));
  const shown = data && part(page, data.total);
  const rows = data?.rows.length
    ? table(columns, selection?.rows ?? data.rows, undefined, { ...serverOrder(page), lead: selection?.lead })
    : h("p.empty", !data ? "Loading…" : data.total ? "The list ends before this page." : "Nothing matches.");
  return h("div.card.flush", { "data-key": "list" },
    h("div.toolbar", searchBox(page, search), shown && h("small.shown", shown), filters),
    rows, selection?.bar, data && pager(page, data.total));
}
