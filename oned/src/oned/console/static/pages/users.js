// The user's own account; users and groups with their quotas.

import { h } from "../dom.js";
import { MB, bytes, count, plural } from "../format.js";
import { by, card, facts, heading, link, mono, muted, state, wholeTable } from "../widgets.js";
import { addButton, buttonFor, deleteButton, factsCard, listPage, nameColumn } from "./common.js";
import { factorCard, tokensCard } from "./credentials.js";
import { quotaTiles } from "./quotas.js";

const ONEADMIN = 0;
const usage = { VMs: by("vms", (it) => (it.id === ONEADMIN ? muted("Not counted") : count(it.vms ?? 0))), Memory: by("memory_mb", (it) => it.memory_mb > 0 && bytes(it.memory_mb * MB)) };

export const users = listPage("users", {
  title: "Users",
  search: "Search name, ID or group",
  columns: () => ({ Name: nameColumn("users"), State: by("group", state), Group: by("group_name"), Login: by("driver"), ...usage }),
  buttons: () => addButton("Add user", "user-create", "users"),
});

export const groups = listPage("groups", {
  title: "Groups",
  search: "Search name or ID",
  columns: () => ({ Name: nameColumn("groups"), Users: by("users", (it) => count(it.users)), ...usage }),
  buttons: () => addButton("Add group", "group-create", "groups"),
});

function quotasCard(noun, it) {
  if (it.id === ONEADMIN) return card("Quotas", h("p.muted", `Nothing is limited or counted for this ${noun}.`));
  const button = (label, item) => buttonFor(it)(label, `${noun}-quota-${item}`, { style: "small" });
  return card("Quotas", quotaTiles(it.quotas),
    it.may_manage && h("div.buttons", button("Set VM quota", "vm"), button("Set datastore quota", "datastore"), button("Set network quota", "network")));
}

function keysCard(page, it, mayChange) {
  const columns = {
    Key: by("comment", (key) => (key.type ? h("bdi", key.comment || muted("No comment")) : "A line that is no valid key")),
    Type: by("type"),
    Fingerprint: by("fingerprint", (key) => h("span.mono.text.wide", key.fingerprint)),
  };
  return card("SSH keys",
    mayChange && buttonFor(it)("Set SSH key", "user-ssh-key", { style: "small.corner" }),
    it.keys.length ? wholeTable(page, "keys", columns, it.keys, (key) => key.fingerprint) : h("p.muted", "None. With a key, you can log in to new VMs by SSH."),
    it.more_keys > 0 && h("p.muted", `${plural(it.more_keys, "more key")} are not shown.`));
}

const userFacts = (page, it) => factsCard(facts({
  ID: it.id,
  Group: [page.account.sees_users ? link(`groups/${it.gid}`, it.group_name) : it.group_name, it.other_groups > 0 && muted(` and ${count(it.other_groups)} more`)],
  "Logs in with": it.driver === "core" ? "A password" : mono(it.driver),
}));

export const account = {
  views: () => ({ main: { view: "user" } }),

  render: (page, { main }) => main && [
    heading("Your account", { detail: main.name }, buttonFor(main)("Change password", "user-password")),
    userFacts(page, main),
    factorCard(main, true),
    tokensCard(main),
    keysCard(page, main, true),
  ],
};

export const user = {
  views: ({ id }) => ({ main: { view: "user", id } }),

  render(page, { main }) {
    if (!main) return null;
    const button = buttonFor(main);
    const ending = [main.group === "enabled" ? button("Disable", "user-disable") : button("Enable", "user-enable"), deleteButton("user", main, "users")];
    return [
      heading(main.name, { parent: ["users", "Users"], beside: state(main) }, main.may_manage && [button("Change password", "user-password"), main.id !== ONEADMIN && ending]),
      userFacts(page, main),
      quotasCard("user", main),
      factorCard(main, false),
      keysCard(page, main, main.may_manage),
    ];
  },
};

export const group = {
  views: ({ id }) => ({ main: { view: "group", id } }),

  render: (page, { main }) => main && [
    heading(main.name, { parent: ["groups", "Groups"] }, main.may_manage && [buttonFor(main)("Set login rule", "group-factor"), buttonFor(main)("Set backup rights", "group-backups"), deleteButton("group", main, "groups")]),
    factsCard(facts({ ID: main.id, Members: plural(main.users, "user"), "Second factor": main.requires_factor ? "Required" : "Optional" })),
    quotasCard("group", main),
  ],
};
