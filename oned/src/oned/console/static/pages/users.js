// The user's own account; users and groups with their quotas.

import { h } from "../dom.js";
import { MB, bytes, count, plural } from "../format.js";
import { formButton } from "../forms.js";
import { PAGE_ROWS, badge, by, callout, card, facts, heading, link, mono, muted, pager, paging, serverOrder, state, table, wholeTable } from "../widgets.js";
import { addButton, buttonFor, deleteButton, factsCard, listPage, nameColumn } from "./common.js";
import { factorCard, tokensCard } from "./credentials.js";
import { networkColumns } from "./networks.js";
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

function groupsCard(page, it) {
  const name = (group) => (group.name ? h("bdi", page.account.sees_users ? link(`groups/${group.id}`, group.name) : group.name) : muted("Another group"));
  const remove = (group) => group.may_leave &&
    formButton("Remove from group", { form: "group-remove-member", id: group.id, item: it.id }, { subject: `${it.name} from ${group.name}`, style: "small", label: `Remove from group: ${group.name}` });
  const columns = {
    Group: name,
    Membership: (group) => (group.id === it.gid ? "Primary" : "Secondary"),
    ...(it.groups.some((group) => group.may_leave) && { Actions: remove }),
  };
  const more = it.other_groups + 1 - it.groups.length;
  return card("Groups",
    it.may_manage && !it.is_service && buttonFor(it)("Add to group", "user-add-group", { style: "small.corner" }),
    table(columns, it.groups),
    more > 0 && h("p.muted", `They are in ${plural(more, "more group")}.`));
}

function ownsCard(it) {
  const columns = { Group: ({ gid, name }) => (name ? link(`groups/${gid}`, name) : muted("Another group")), Objects: (row) => row.objects };
  return card("Owns",
    it.owns.length > 0 && it.id !== ONEADMIN && buttonFor(it)("Transfer ownership", "user-transfer", { style: "small.corner" }),
    it.owns.length ? table(columns, it.owns, (row) => row.gid) : h("p.muted", "Nothing in this zone."));
}

export const account = {
  views: () => ({ main: { view: "user" } }),

  render: (page, { main }) => main && [
    heading("Your account", { detail: main.name }, buttonFor(main)("Change password", "user-password")),
    userFacts(page, main),
    factorCard(main, true),
    tokensCard(page, main),
    keysCard(page, main, true),
  ],
};

export const user = {
  views: ({ id }) => ({ main: { view: "user", id } }),

  render(page, { main }) {
    if (!main) return null;
    const button = buttonFor(main);
    const isFixed = main.id === ONEADMIN || main.is_service;
    const isEnabled = main.group === "enabled";
    const ending = [!isEnabled && button("Enable", "user-enable"), (isEnabled || main.is_suspended) && button("Disable", "user-disable"), deleteButton("user", main, "users")];
    return [
      heading(main.name, { parent: ["users", "Users"], beside: state(main) },
        main.may_manage && [!main.is_service && button("Change password", "user-password"), !isFixed && [button("Change group", "user-move"), !main.is_own && ending]]),
      main.is_service && callout("info", "This is a service account", h("p", "Sunstone and OneFlow log in with it to act for other users.")),
      main.is_own && main.may_manage && !isFixed && callout("info", "This is your own account", h("p", "Only another administrator can disable or delete it.")),
      main.is_suspended && callout("info", "This user is suspended", h("p", "Their identity provider no longer admits them. If it does again, they can log in, unless you disable them.")),
      userFacts(page, main),
      groupsCard(page, main),
      main.owns && ownsCard(main),
      quotasCard("user", main),
      factorCard(main, false),
      tokensCard(page, main),
      keysCard(page, main, main.may_manage),
    ];
  },
};

/** A button that creates something for a group, and stays on the group's page. */
const addTo = (it, label, form) => formButton(label, { form, values: { GROUP: it.id } }, { style: "small.corner" });

function membersCard(page, it, members) {
  const isAdmin = (member) => it.admins.includes(member.id);
  const button = (member, label, form) => buttonFor(it)(label, form, { item: member.id, subject: member.name, style: "small", label: `${label}: ${member.name}` });
  const actions = (member) => h("div.buttons",
    it.id !== ONEADMIN && (isAdmin(member) ? button(member, "Make ordinary member", "group-dismiss") : button(member, "Make administrator", "group-appoint")),
    member.gid !== it.id && button(member, "Remove from group", "group-remove-member"));
  const columns = {
    Name: nameColumn("users"),
    State: by("group", state),
    Role: (member) => [isAdmin(member) ? badge("info", "Administrator") : "Member", member.gid !== it.id && muted(` · mainly in ${member.group_name}`)],
    ...usage,
    ...(it.may_manage && { Actions: actions }),
  };
  return card("Members",
    it.may_add && page.account.may_create.includes("users") && addTo(it, "Add user", "user-create"),
    members.total > 0 && table(columns, members.rows, undefined, serverOrder(page)),
    pager(page, members.total),
    it.users > members.total ? h("p.muted", `It has ${plural(it.users - members.total, "member")} that you may not see.`) : !it.users && h("p.muted", "None yet."));
}

const networksCard = (page, it, { rows, total }) => card("Networks",
  page.account.may_create.includes("networks") && addTo(it, "Add private network", "vn-create"),
  total ? table(networkColumns(), rows) : h("p.muted", "None of its own. Its members use those that are shared with them."),
  total > PAGE_ROWS && h("p.muted", `It has ${count(total - PAGE_ROWS)} more.`));

export const group = {
  views: (page) => ({
    main: { view: "group", id: page.id },
    members: { view: "users", gid: page.id, ...paging(page) },
    networks: { view: "networks", gid: page.id },
  }),

  render: (page, { main, members, networks }) => main && [
    heading(main.name, { parent: ["groups", "Groups"] },
      main.may_manage && [buttonFor(main)("Set login rule", "group-factor"), buttonFor(main)("Set backup rights", "group-backups"), !main.is_system && deleteButton("group", main, "groups")]),
    factsCard(facts({ ID: main.id, Members: plural(main.users, "user"), "Second factor": main.requires_factor ? "Required" : "Optional" })),
    members && membersCard(page, main, members),
    quotasCard("group", main),
    networks && main.id !== ONEADMIN && networksCard(page, main, networks),
  ],
};
