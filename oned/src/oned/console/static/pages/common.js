// What the pages of most kinds of objects have in common.

import { live } from "../connection.js";
import { h } from "../dom.js";
import { duration } from "../format.js";
import { formButton } from "../forms.js";
import { by, callout, cited, empty, heading, link, list, listQuery, named } from "../widgets.js";

export const go = (path) => (location.hash = `#/${path}`);

/** The first columns of a list. `path` leads to the objects' own pages. */
export const nameColumn = (path) => by("name", (it) => named(link(`${path}/${it.id}`, it.name), `#${it.id}`));
export const ownerColumn = by("owner", (it) => h("bdi", it.owner));

export const ageColumn = (page) => by("-created", (it) => duration(page.live.now() - it.created));

/** A button for a form that creates an object, and then opens its page. */
export const addButton = (label, form, path, style = "primary") => formButton(label, { form }, { style, done: ({ id }) => go(`${path}/${id}`) });

/** `buttons(page)` are for those who `mayAdd(page)` such objects, and `advice` is shown while there are none. */
export const listPage = (view, { title, noun = title.toLowerCase(), search = "Search name, ID or owner", columns, buttons, advice, mayAdd = (page) => page.account.may_create.includes(view) }) => ({
  views: (page) => ({ main: listQuery(view, page) }),
  render: (page, { main }) => [
    heading(title, {}, mayAdd(page) && buttons?.(page)),
    list(page, main, { search, columns: columns(page), nothing: empty(view, `No ${noun} yet`, h("p", advice), buttons && !mayAdd(page) && h("p", "You may not add any. Ask an administrator.")) }),
  ],
});

export const deleteButton = (noun, it, parent) =>
  formButton("Delete", { form: `${noun}-delete`, id: it.id }, { subject: it.name, style: "risky", done: () => go(parent) });

/** Makes the buttons for the forms of one object. */
export const buttonFor = (it) => (label, form, { item, answerMs, ...options } = {}) => formButton(label, { form, id: it.id, item, answerMs }, { subject: it.name, ...options });

/** Whether a VM's pages offer a form, named without "vm-". The server limits them if the user may not manage the VM. */
export const offersForm = (vm, form) => vm.state !== "DONE" && (!vm.only_forms || [...vm.only_forms, ...vm.actions].includes(form));

/** Only for users who know another user or group to give an object to. */
export function changeOwnerButton(noun, it) {
  const { sees_users, has_other_groups } = live.answers.account.data;
  return (sees_users || has_other_groups) && buttonFor(it)("Change owner", `${noun}-owner`);
}

export const ownerButtons = (noun, it, parent) =>
  [buttonFor(it)("Rename", `${noun}-rename`), buttonFor(it)("Share", `${noun}-share`), changeOwnerButton(noun, it), deleteButton(noun, it, parent)];

export const ownerFacts = (it) => ({
  ID: it.id, Owner: it.owner, Group: it.group_name,
  "Shared with": it.users ? it.users.map((text) => h("div.text", text)) : { everybody: "Everybody", group: "Its group" }[it.shared_with],
  Lock: it.lock && "Locked",
  "In use": it.used_by !== undefined && (it.used_by ? h("div.text", `By ${it.used_by}`) : "No"),
});

export const factsCard = (...content) => h("div.card", { "data-key": "facts" }, content);

export const trouble = (tone, title, text) => text && callout(tone, title, h("p.text", cited(text)));
