// The servers of the zone, its problems, and its elections.

import { h } from "../dom.js";
import { count, date, duration, moment, words } from "../format.js";
import { formButton } from "../forms.js";
import { badge, by, card, facts, heading, icon, inline, link, mono, muted, wholeTable } from "../widgets.js";

const ROLE_TONES = { leader: "accent", solo: "accent", follower: "good", candidate: "warn", down: "bad" };
const FITNESS = { fit: ["good", "Fit to lead"], impaired: ["warn", "Impaired"], unknown: ["plain", "Fitness unknown"] };

export const zone = {
  views: () => ({ main: { view: "zone" }, objects: { view: "overview" }, told: { view: "receivers" } }),

  render(page, { main, objects, told }) {
    if (!main) return heading("Zone");
    const { problems, level, notices = [] } = main;
    const named = (list) => list.map((entry) => withNames(entry, objects?.attention ?? []));
    return [
      heading("Zone", { beside: badge(...healthOf(problems)) }),
      problems.length + notices.length > 0 && h("ul.problems", named(problems).map(problem), named(notices).map(notice)),
      h("div.tiles",
        h("div.card.tile", muted("Raft term"), h("b", count(main.term)), h("small", `${count(main.commit)} entries committed`)),
        h("div.card.tile", muted("Level"), h("b", level.zone ?? "–"),
          h("small", level.held ? "held" : level.zone === level.known ? "the latest" : `this release supports ${level.known}`))),
      card("Servers", picture(page, main.servers)),
      main.zones && card("Federation", zones(page, main.zones, main.id)),
      told?.receivers && card("Notifications", receivers(page, told.receivers)),
      h("div.columns", card("Elections", elections(page, main.elections)), card("Certificates", certificates(page, main.servers))),
    ];
  },
};

export const healthOf = (problems) => (problems.some((it) => it.is_critical) ? ["bad", "Needs attention"] : problems.length ? ["warn", "Degraded"] : ["good", "Healthy"]);

/** Return a sentence that names an object, with a link to it, and says what is wrong with it. */
export const affected = ({ path, name, text }) => [path ? link(path, h("bdi", name)) : h("bdi", name), ` ${text}.`];

/** Return a problem whose text has its objects' names instead of their IDs, if `attention` lists them. */
function withNames(entry, attention) {
  const sentences = attention.filter((object) => object.problem === entry.name).map((object) => [affected(object), " "]);
  return sentences.length ? { ...entry, text: sentences } : entry;
}

/** Return the paragraph for a remedy, with its quoted commands as code. */
export const advice = (remedy) => remedy && h("p.remedy", inline(remedy.replace(/(^|\s)'(\S.*?)'(?=[\s.,:;)]|$)/g, "$1`$2`")));

const explained = ({ text, remedy, link: more }) => h("div", h("p", text, more && [" ", link(more.path, more.label)]), advice(remedy));

export const notice = (it) => h("li.callout.info", explained(it));

export const problem = (it) =>
  h(`li.callout.${it.is_critical ? "bad" : "warn"}`, explained(it), link(`runbook?name=${it.runbook}`, "Runbook"));

/** The leader on top, with a line to each server that it replicates to. */
function picture(page, servers) {
  const leader = servers.find((it) => ROLE_TONES[it.role] === "accent");
  const others = servers.filter((it) => it !== leader);
  const lines = others.map((it, index) => {
    const x = (100 * (index + 0.5)) / others.length;
    return h(`path.${!leader || it.role === "down" || it.is_cut_off ? "broken" : "flowing"}`, { d: `M50 0C50 28 ${x} 12 ${x} 40` });
  });
  return h("div.picture",
    leader ? server(page, leader, leader) : h("div.server.vacant", "No leader"),
    others.length > 0 && [
      h("svg", { viewBox: "0 0 100 40", preserveAspectRatio: "none", "aria-hidden": "true" }, lines),
      h("div.followers", { "data-key": "followers" }, others.map((it) => h("div", { "data-key": it.id }, server(page, it, leader)))),
    ]);
}

function server(page, it, leader) {
  const role = it.role === "follower" && !it.voter ? "learner" : it.role;
  const canLead = leader && role === "follower" && !it.is_cut_off;
  return h(`div.server.${it.role}`, { "data-name": it.name },
    h("header", icon("hosts"), h("h3", it.name), badge(ROLE_TONES[role] ?? "plain", words(role))),
    it.role === "down" ? h("p.muted", "It does not answer.") : facts({ Term: it.term, Applied: it.applied && count(it.applied), Lag: it.lag === null ? "–" : count(it.lag) }),
    it.role !== "down" && fitness(it.fitness),
    Object.entries(it.floating_addresses ?? {}).map(([address, doubt]) => h("p", badge(doubt ? "bad" : "accent", ["Floating address ", mono(address)]))),
    h("footer",
      h("small", [it.version, it.is_self && "serves this page"].filter(Boolean).join(" · ")),
      leader && it.fitness?.is_kept && formButton("Release", { form: "zone-release", id: it.id }, { subject: it.name, style: "small" }),
      canLead && formButton("Make leader", { form: "zone-transfer", id: it.id }, { subject: it.name, style: "small" })));
}

const fitness = ({ state, impairments, is_kept } = {}) =>
  FITNESS[state] && h("p.fitness", badge(...FITNESS[state]), impairments.length > 0 && h("small", impairments.join(", ")), is_kept && badge("plain", "Kept"));

/** Only the master knows the lag of other zones. */
function zones(page, members, own) {
  return wholeTable(page, "zones", {
    Zone: by("name", (it) => [it.name, " ", muted(`· ${it.id}`)]),
    Role: by("role", (it) => badge(it.role === "master" ? "accent" : "plain", words(it.role))),
    Lag: by("lag", (it) => (it.lag === null ? "–" : count(it.lag))),
    "Last contact": by("contact", (it) => (it.contact === null ? "–" : `${duration(it.contact)} ago`)),
    Console: (it) => (it.id === own ? muted("This zone") : it.console && h("a", { href: it.console }, `Switch to ${it.name}`)),
  }, members);
}

/** Longer than the leader waits for a receiver. */
const TEST_MS = 40000;

function receivers(page, rows) {
  const button = (label, verb, { name }) =>
    formButton(label, { form: `zone-receiver-${verb}`, values: { NAME: name }, answerMs: TEST_MS }, { subject: name, style: "small", label: `${label} ${name}` });
  const columns = {
    Name: by("name"),
    Type: by("type"),
    "Last message": by("last_sent", (it) => (it.last_sent ? moment(it.last_sent) : "–")),
    State: by("error", (it) => (it.error ? [badge("bad", "Failing"), " ", it.error] : badge("good", "Working"))),
    Actions: (it) => h("div.buttons", button("Test", "test", it), button("Remove", "remove", it)),
  };
  return [
    rows.length ? wholeTable(page, "receivers", columns, rows, (it) => it.name) : h("p.muted", "Nobody is told of problems. Add a mail address, a chat or a webhook."),
    h("div.buttons", formButton("Add receiver", { form: "zone-receiver-add", answerMs: TEST_MS }, { style: "small" })),
  ];
}

function elections(page, seen) {
  if (!seen.length) return h("p.muted", "These servers have seen no election since they started.");
  return h("ol.timeline", seen.map(({ term, leader, time, is_exact }) =>
    h("li", { "data-key": term },
      h("span", h("strong", leader), ` ${is_exact ? "won" : "led"} term ${term}`),
      h("small", { title: moment(time) }, `${is_exact ? "" : "at least "}${duration(page.live.now() - time)} ago`))));
}

function certificates(page, servers) {
  const rows = servers.flatMap(({ name, certificates: own = [] }) => own.map((it) => ({ name, ...it })));
  const left = (it) => (it.until > page.live.now() ? `${duration(it.until - page.live.now())} left` : "expired");
  const columns = { Server: by("name"), Port: by("use"), "Valid until": by("until", (it) => [date(it.until), " ", muted(`· ${left(it)}`)]) };
  return rows.length ? wholeTable(page, "certificates", columns, rows, (it) => it.name + it.use) : h("p.muted", "A single server without API_TLS needs none.");
}
