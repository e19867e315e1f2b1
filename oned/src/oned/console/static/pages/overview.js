// The first page: whether all is well, how full the cloud is, and what has happened lately.

import { h } from "../dom.js";
import { KB, MB, bytes, count, duration, plural } from "../format.js";
import { badge, card, heading, inline, link, meter, muted, toneOf } from "../widgets.js";
import { events } from "./activity.js";
import { availabilityTile, totalsQuery } from "./availability.js";
import { quotaTiles } from "./quotas.js";
import { advice, affected, healthOf, notice, problem } from "./zone.js";

const RECENT_ROWS = 8;
const STEPS = {
  hosts: ["Add a host", "It runs the VMs."],
  datastores: ["Set up a datastore", "It keeps the images."],
  networks: ["Add a network", "It gives VMs their addresses."],
  images: ["Add an image", "Upload a disk or an ISO, or take one from the marketplace."],
  templates: ["Add a template", "It describes a VM."],
};

export const overview = {
  views: ({ account, live }) => ({
    ...totalsQuery({ account, live }),
    main: { view: "overview" },
    recent: { view: "recent-activity", group: "changes", limit: RECENT_ROWS },
    ...(account?.sees_zone && { zone: { view: "health" } }),
    ...(account && !account.sees_hosts && { limits: { view: "quotas" } }),
  }),

  render(page, { main, availability, recent, zone, limits }) {
    if (!main) return heading("Overview");
    const { sees_hosts, sees_zone } = page.account;
    const items = [...main.attention, ...failures(page, recent, main.attention)].toSorted((a, b) => (b.tone === "bad") - (a.tone === "bad"));
    // The zone's list has objects only by their IDs, and the items name them.
    const unnamed = (list = []) => list.filter(({ name }) => !items.some((entry) => entry.problem === name));
    const [problems, notices] = [unnamed(zone?.problems), unnamed(zone?.notices)];
    // Those who do not see the zone get a verdict on their own objects.
    const verdict = healthOf(zone?.problems ?? items.map((it) => ({ is_critical: it.tone === "bad" })));
    const isNotice = (it) => zone && !zone.problems.some(({ name }) => name === it.problem);
    return [
      heading("Overview", { beside: recent && (zone || !sees_zone) && badge(...verdict) }, h("a.button.primary", { href: "#/vms/new" }, "Create VM")),
      items.length + problems.length + notices.length > 0 && h("ul.problems", { "aria-label": "What needs attention" }, problems.map(problem), items.map((it) => item(isNotice(it) ? { ...it, tone: "info" } : it)), notices.map(notice)),
      main.has && firstSteps(page, main.has),
      h("div.tiles", { "data-key": "counts" },
        countTile("Virtual machines", "vms", main.vms), sees_hosts && countTile("Hosts", "hosts", main.hosts), zone && servers(zone), availability && availabilityTile(availability)),
      sees_hosts && card("Capacity", h("div.tiles.capacity",
        booked("CPU", main.cpu, (number) => plural(number / 100, "core")),
        booked("Memory", main.memory_kb, (number) => bytes(number * KB)),
        storage(main.storage_mb))),
      limits?.holders.filter((it, index) => !index || it.rows.some((row) => row.limit !== null))
        .map(({ kind, name, rows }) => card(kind === "user" ? "Your usage" : `Usage of the group ${name}`, quotaTiles(rows))),
      recent && card("Recent activity", h("p.corner", link("activity", "All activity")),
        recent.rows.length ? events(page, recent.rows) : h("p.muted", "Nothing has changed lately.")),
    ];
  },
};

/** The VMs on which a task failed in the last day, unless they are named already. */
const failures = (page, recent, named) =>
  (recent?.failures ?? []).filter((it) => !named.some(({ path }) => path === `vms/${it.vm}`)).map((it) =>
    ({ tone: "warn", path: `vms/${it.vm}/activity`, name: it.object.name, text: `had a failed task ${duration(page.live.now() - it.time)} ago`, detail: it.reason }));

const item = ({ problem: kind, tone, path, name, text, detail, remedy }) =>
  h(`li.callout.${tone}`, { "data-key": `${kind} ${path} ${name}` },
    h("div", h("p", affected({ path, name, text })), detail && h("p.remedy.note", inline(detail)), advice(remedy)));

function firstSteps(page, has) {
  const steps = Object.entries(STEPS).filter(([name]) => page.account.may_create.includes(name));
  const step = (path, title, text, isDone) => h("li", isDone ? [title, " ", badge("good", "Done")] : [link(path, title), " ", muted(text)]);
  return card("No virtual machines yet",
    h("ol.steps",
      steps.map(([name, [title, text]]) => step(name, title, text, has[name])),
      step("vms/new", "Create the first VM", "Choose a template, and change what you need.")));
}

function countTile(title, path, counts) {
  const present = Object.entries(counts).filter(([, number]) => number);
  const total = present.reduce((sum, [, number]) => sum + number, 0);
  return h("div.card.tile", muted(link(path, title)), h("b", count(total)),
    h("small.dots", present.map(([group, number]) => h(`span.${toneOf(group)}`, `${count(number)} ${group}`)), !total && "none yet"));
}

function servers({ roles, problems }) {
  const answering = roles.filter((it) => it !== "down").length;
  const [tone, text] = healthOf(problems.filter(({ failover }) => failover));
  return h("div.card.tile", muted(link("zone", "Servers")), h("b", answering < roles.length ? `${answering} of ${roles.length}` : count(answering)),
    h("small.dots", h(`span.${tone}`, text.toLowerCase())));
}

const percent = (part, total) => (part > 0 && part < total / 100 ? "<1%" : `${Math.round((100 * part) / total)}%`);
const unmeasured = (title, text) => h("div.tile", muted(title), h("b", "–"), h("small", text));

const booked = (title, { total, booked: part, used }, amount) =>
  total ? h("div.tile", muted(title), h("b", percent(part, total), " ", h("small", "booked")),
    meter(part, total, `${amount(part)} of ${amount(total)}`), used !== null && h("small", `Measured use: ${amount(used)}`))
    : unmeasured(title, "No host is in service.");

const storage = ({ total, used }) =>
  total ? h("div.tile", muted("Storage"), h("b", percent(used, total), " ", h("small", "used")),
    meter(used, total, `${bytes(used * MB)} of ${bytes(total * MB)}`), h("small", "Hosts and datastores, without backups"))
    : unmeasured("Storage", "No datastore is measured yet.");
