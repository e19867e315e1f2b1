// The frame around the pages: routing, navigation, and the state of the connection.

import { clearNotices } from "./actions.js";
import { updateTasks } from "./tasks.js";
import { live, request } from "./connection.js";
import { closeDialogs } from "./dialogs.js";
import { h, patch } from "./dom.js";
import { loginForm } from "./login.js";
import { PAGES, SECTIONS } from "./routes.js";
import { callout, heading, icon, link } from "./widgets.js";

const wayOut = () => h("p", link("vms", "Go to the virtual machines"));
const MISSING = { views: () => ({}), render: () => [heading("No such page"), wayOut()] };

const FIRST_DRAW_MS = 200;

const root = document.getElementById("app");
let page = null;
let isScheduled = false;
let isPatient = true;

function redraw() {
  if (isScheduled) return;
  isScheduled = true;
  setTimeout(() => {
    isScheduled = false;
    draw();
  });
}

function losePatience() {
  if (isPatient) redraw();
  isPatient = false;
}

function leave() {
  page?.kind.leave?.(page);
  page = null;
  live.answers = { account: live.answers.account, submitted: live.answers.submitted };
  live.want({});
}

/** Update `page` from the URL. `page.has` holds the page's state while it is open. */
function route(account) {
  if (location.hash.length < 3) history.replaceState(null, "", "#/overview");
  const [path, query] = location.hash.slice(2).split("?");
  if (page?.path !== path) {
    const isFirst = !page?.account;
    leave();
    const id = path.match(/\/(\d{1,9})(?=\/|$)/)?.[1];
    const pattern = path.replace(`/${id}`, "/:");
    const kind = Object.hasOwn(PAGES, pattern) ? PAGES[pattern] : MISSING;
    page = { path, kind, id: Number(id ?? -1), has: {}, live, redraw, set, needsFocus: !isFirst };
    scrollTo(0, 0);
  }
  const params = Object.fromEntries(new URLSearchParams(query));
  Object.assign(page, { account, params, offset: /^\d{1,9}$/.test(params.offset) ? Number(params.offset) : 0 });
  live.want(page.kind.views(page));
}

/** Change parameters in the URL, so that a reload or a link shows the same view. */
function set(changes) {
  const kept = Object.entries({ ...page.params, ...changes }).filter(([, value]) => value);
  history.replaceState(history.state, "", `#/${page.path}${kept.length ? "?" : ""}${new URLSearchParams(kept)}`);
  draw();
}

function draw() {
  const account = live.answers.account?.data;
  if (!account) {
    // The page's views are asked for together with the account, which saves a round trip.
    if (live.state === "logged-out" || location.hash.length < 3) leave();
    else route(account);
    document.title = "OneZone";
    if (live.state === "logged-out") forgetUser();
    return patch(root, entrance());
  }
  route(account);
  // Drawing a page in parts as its views arrive would make the first one appear later.
  if (isPatient && live.isWaiting()) return void setTimeout(losePatience, FIRST_DRAW_MS);
  isPatient = false;
  const data = Object.fromEntries(Object.entries(live.answers).map(([name, answer]) => [name, answer?.data]));
  const error = live.answers.main?.error;
  const content = error ? [heading("Not available"), callout("bad", error), wayOut()] : page.kind.render(page, data);
  const focused = root.contains(document.activeElement) && document.activeElement;
  patch(root, sidebar(account), h("main", { "data-key": page.path, "aria-busy": String(live.isWaiting() && live.state !== "lost") }, banner(), content));
  page.kind.drawn?.(page, data);
  // An element that moves or goes away loses the focus, and the keyboard would start over.
  if (focused && document.activeElement === document.body) {
    if (focused.isConnected) focused.focus({ preventScroll: true });
    else page.needsFocus = true;
  }
  const title = root.querySelector("h1");
  document.title = title ? `${title.textContent} · OneZone` : "OneZone";
  if (title && page.needsFocus) {
    page.needsFocus = false;
    title.focus({ preventScroll: true });
  }
}

function forgetUser() {
  clearNotices();
  closeDialogs();
}

const brand = (detail) => h("div.brand", h("img", { src: "logo.svg", alt: "" }), h("div", h("strong", "OneZone"), detail && h("small", detail)));

function sidebar(account) {
  const current = page.has.section ?? (page.path === "runbook" ? "zone" : page.path.split("/")[0]);
  const entry = (name, ...content) => h("a", { href: `#/${name}`, "aria-current": name === current && "page" }, content);
  const section = ([title, entries]) => {
    const shown = Object.entries(entries).filter(([, [, needs]]) => !needs || account[needs]);
    return shown.length > 0 && h("div", { role: "group", "aria-label": title },
      h("small", { "aria-hidden": "true" }, title), shown.map(([name, [label]]) => entry(name, icon(name), label)));
  };
  const tool = (symbol, label, onclick, more) => h(`button.quiet.${symbol}-tool`, { "aria-label": label, title: label, onclick, ...more }, icon(symbol));
  const toggle = () => {
    page.has.showsPages = !page.has.showsPages;
    draw();
  };
  return h("aside",
    h("button.skip", { onclick: () => root.querySelector("h1")?.focus() }, "Skip to the content"),
    tool("menu", "Pages", toggle, { "aria-expanded": String(Boolean(page.has.showsPages)) }),
    brand(account.zone && `Zone ${account.zone}`),
    h("nav", { "aria-label": "Pages" }, Object.entries(SECTIONS).map(section)),
    h("div.account",
      entry("account", h("div.named", h("bdi", account.user), h("small", "Your account"))),
      tool("manual", "Manual", () => (location.hash = "#/manual")),
      tool("theme", "Switch between light and dark", switchTheme),
      tool("logout", "Log out", logOut)));
}

function banner() {
  let text = !live.isCurrent && "This server has no leader. You see its last known state, and changes have to wait.";
  if (live.state === "lost") text = `${live.refusal || "The connection is lost"}. Reconnecting…`;
  return h("div.banner", { "data-key": "banner", role: "status" }, text);
}

function entrance() {
  if (live.state !== "logged-out") return h("main.entrance", { "data-key": "waiting" }, h("div", brand(), banner()));
  return h("main.entrance", { "data-key": "login" }, loginForm(brand(), redraw));
}

// Only a server can delete the cookie, so the page must not pretend to be logged out before that.
async function logOut() {
  const answer = await request("DELETE", "session");
  if (!answer.ok) return alert(`You are still logged in. ${answer.error}.`);
  history.replaceState(null, "", location.pathname);
  live.reset("logged-out");
}

const prefersDark = matchMedia("(prefers-color-scheme: dark)");

function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem("theme") ?? (prefersDark.matches ? "dark" : "light");
}

function switchTheme() {
  const isDark = document.documentElement.dataset.theme !== "dark";
  if (isDark === prefersDark.matches) localStorage.removeItem("theme");
  else localStorage.setItem("theme", isDark ? "dark" : "light");
  applyTheme();
}

prefersDark.addEventListener("change", applyTheme);
addEventListener("hashchange", draw);
addEventListener("keydown", (event) => {
  const search = root.querySelector(".search");
  if (event.key === "/" && search && !event.target.matches("input:not([type=checkbox]), textarea, select, dialog *")) {
    event.preventDefault();
    search.focus();
  }
});
live.changed = () => {
  updateTasks();
  redraw();
};
applyTheme();
draw();
