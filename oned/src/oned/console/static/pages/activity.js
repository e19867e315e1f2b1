// Who did what, and which tasks failed: in the whole zone, and on one VM.

import { h } from "../dom.js";
import { count, moment } from "../format.js";
import { taskResult } from "../tasks.js";
import { PAGE_ROWS, card, choices, empty, heading, link, muted, named, searchBox, table } from "../widgets.js";
import { vmHeading, vmViews } from "./vm.js";

const PATHS = { vm: "vms", template: "templates", image: "images", marketapp: "apps", datastore: "datastores", vnet: "networks", secgroup: "secgroups", host: "hosts", user: "users", group: "groups", backupjob: "backupjobs" };
const WAYS = { api: "API", console: "Console", onegate: "From the guest", schedule: "On a schedule", backupjob: "Backup job" };
const FILTERS = [["", "All"], ["changes", "Changes"], ["failed", "Failed"], ["refused", "Refused"]];

const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

function objectOf(page, { object, noun, former_name }) {
  if (!object) return noun && muted(capital(noun));
  const { type, id, name } = object;
  if (name === null) return named([capital(object.noun), former_name].filter(Boolean).join(" "), `#${id}${type === "acl" ? "" : page.account.is_admin ? " · deleted" : " · deleted, or not shared with you"}`);
  if (type === "user" && name === page.account.user) return named(link("account", name), capital(object.noun));
  return named(PATHS[type] ? link(`${PATHS[type]}/${id}${type === "vm" ? "/activity" : ""}`, name) : name, `${capital(object.noun)} · #${id}`);
}

function author({ user, via, service, address, author: source }) {
  if (!via) return null;
  return via === "server" ? muted(capital(source)) : named(user || muted("Unknown user"), [service ? `Through ${service}` : WAYS[via], address].filter(Boolean).join(" · "));
}

export function events(page, rows, { hasObjects = true, hasChanges = false } = {}) {
  return table({
    Task: (it) => (it.task ? named(it.task, it.others.map(({ noun, name }) => `${capital(noun)} ${name}`).join(", ")) : h("span.text.wide.cause", it.reason)),
    Result: (it) => [...taskResult({ ...it, status: it.status ?? it.result, reason: it.task && it.reason }), ...(hasChanges && it.changes ? it.changes.map((text) => h("small.note.whole.mono", text)) : [])],
    ...(hasObjects && { Object: (it) => objectOf(page, it) }),
    Who: author,
    When: (it) => h("time", moment(it.time)),
  }, rows, (it) => it.key);
}

/** The list begins with the end of the day in the URL, in the browser's time zone. */
function query({ params, offset }) {
  const day = new Date(`${params.day}T00:00`);
  day.setDate(day.getDate() + 1);
  const group = FILTERS.some(([name]) => name === params.group) ? params.group : "";
  return { view: "activity", group, offset, until: day > 0 && day < 2 ** 40 * 1000 ? day / 1000 : 0 };
}

function listing(page, data, { search, hasObjects, nothing }) {
  const { group = "", day = "" } = page.params;
  const older = data?.has_more && !data.is_last_page;
  const button = (label, to, isOn) => h("button", { "aria-disabled": !isOn && "true", onclick: () => isOn && page.set({ offset: to }) }, label);
  const isNarrowed = group || day || page.params.search || page.offset;
  return h("div.card.flush", { "data-key": "activity" },
    h("div.toolbar", search,
      h("label.day", "Up to", h("input", { type: "date", value: day, onchange: ({ target }) => page.set({ day: target.value, offset: 0 }) })),
      choices("Filter", FILTERS, group, (name) => page.set({ group: name, offset: 0 }))),
    data?.rows.length ? events(page, data.rows, { hasObjects, hasChanges: true }) : !data ? h("p.empty", "Loading…") : isNarrowed ? h("p.empty", "Nothing matches.") : nothing,
    data && !data.is_recorded && h("p.hint", { "data-key": "off" }, "The audit trail is off. New calls are not listed."),
    data && (data.has_more || page.offset > 0) && h("div.pager", { "data-key": "pager" },
      h("span.muted", data.has_more && data.is_last_page && "For older entries, choose an earlier day."),
      button("Newer", Math.max(page.offset - PAGE_ROWS, 0), page.offset > 0), button("Older", page.offset + PAGE_ROWS, older)));
}

export const activity = {
  views: (page) => ({ main: { ...query(page), search: (page.params.search ?? "").slice(0, 200) } }),

  render: (page, { main }) => [
    heading("Activity", { detail: page.account.is_admin ? "Who did what, and how it ended." : "What you did, who did what to your objects, and how it ended." }),
    listing(page, main, {
      search: searchBox(page, "Full name or ID of a user or object"),
      nothing: empty("activity", "Nothing has happened yet", h("p", link("vms/new", "Create a VM"), ", and it appears here.")),
    }),
  ],
};

export const vmActivity = {
  views: (page) => ({ ...vmViews(page), calls: { ...query(page), id: page.id } }),

  render: (page, { main, open, calls }) => main && [
    vmHeading(page, main, open),
    listing(page, calls, { hasObjects: false, nothing: h("p.empty", "No calls that you may see. The log below has all changes of its state.") }),
    card("Log",
      h("p.muted", "Every step on its host, also when the guest shuts itself down."),
      h("ol.log", { tabindex: 0, "aria-label": "Log" }, main.log.toReversed().map((it) =>
        h(`li.severity-${it.severity.replace(/\W/g, "")}`, h("time", moment(it.time)), h("span.text", it.message)))),
      main.log_entries > main.log.length && h("p.muted", `The newest ${main.log.length} of ${count(main.log_entries)} entries.`)),
  ],
};
