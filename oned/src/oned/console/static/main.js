// The frame around the pages: routing, navigation, the login form, and the state of the connection.

import { clearNotices } from "./actions.js";
import { live, request } from "./connection.js";
import { h, patch } from "./dom.js";
import { create } from "./pages/create.js";
import { host, hosts } from "./pages/hosts.js";
import { operations } from "./pages/operations.js";
import { quotas } from "./pages/quotas.js";
import { datastores, images, network, networks } from "./pages/resources.js";
import { runbook } from "./pages/runbook.js";
import { screen } from "./pages/screen.js";
import { vm } from "./pages/vm.js";
import { vmHardware } from "./pages/vm_hardware.js";
import { vmBackups, vmSchedule, vmSnapshots } from "./pages/vm_history.js";
import { vms } from "./pages/vms.js";
import { zone } from "./pages/zone.js";
import { callout, heading, icon, link } from "./widgets.js";

/**
 * The pages by path; ":" stands for an ID. A page has `views(page)`, the queries that it follows,
 * `render(page, data)`, and perhaps `drawn(page, data)` and `leave(page)`. If the view that it
 * calls `main` fails, the error is shown in its place.
 */
const PAGES = {
  zone, vms, hosts, datastores, images, networks, operations, quotas, runbook,
  "vms/new": create, "vms/:": vm, "vms/:/screen": screen, "hosts/:": host, "networks/:": network,
  "vms/:/hardware": vmHardware, "vms/:/snapshots": vmSnapshots, "vms/:/backups": vmBackups, "vms/:/schedule": vmSchedule,
};
const wayOut = () => h("p", link("vms", "Go to the virtual machines"));
const MISSING = { views: () => ({}), render: () => [heading("No such page"), wayOut()] };
const SECTIONS = {
  zone: "Zone", vms: "VMs", operations: "Operations", hosts: "Hosts", datastores: "Datastores",
  images: "Images", networks: "Networks", quotas: "Quotas",
};

const root = document.getElementById("app");
let page = null;
let isScheduled = false;
let loginError = "";

function redraw() {
  if (isScheduled) return;
  isScheduled = true;
  setTimeout(() => {
    isScheduled = false;
    draw();
  });
}

function leave() {
  page?.kind.leave?.(page);
  page = null;
  live.answers = { account: live.answers.account };
  live.want({});
}

/** Update `page` from the URL. `page.has` holds the page's state while it is open. */
function route(account) {
  if (location.hash.length < 3) history.replaceState(null, "", account.sees_zone ? "#/zone" : "#/vms");
  const [path, query] = location.hash.slice(2).split("?");
  if (page?.path !== path) {
    const isFirst = !page;
    leave();
    const id = path.match(/\/(\d{1,9})(?=\/|$)/)?.[1];
    const pattern = path.replace(`/${id}`, "/:");
    const kind = Object.hasOwn(PAGES, pattern) ? PAGES[pattern] : MISSING;
    page = { path, kind, id: Number(id ?? -1), has: {}, live, redraw, set, needsFocus: !isFirst };
    scrollTo(0, 0);
  }
  const params = Object.fromEntries(new URLSearchParams(query));
  Object.assign(page, { account, params, offset: /^\d{1,9}$/.test(params.offset) ? Number(params.offset) : 0 });
}

/** Change parameters in the URL, so that a reload or a link shows the same view. */
function set(changes) {
  const kept = Object.entries({ ...page.params, ...changes }).filter(([, value]) => value);
  history.replaceState(null, "", `#/${page.path}${kept.length ? "?" : ""}${new URLSearchParams(kept)}`);
  draw();
}

function draw() {
  const account = live.answers.account?.data;
  if (!account) {
    leave();
    document.title = "OneZone";
    if (live.state === "logged-out") forgetUser();
    return patch(root, entrance());
  }
  route(account);
  live.want(page.kind.views(page));
  const data = Object.fromEntries(Object.entries(live.answers).map(([name, answer]) => [name, answer?.data]));
  const error = live.answers.main?.error;
  const content = error ? [heading("Not available"), callout("bad", error), wayOut()] : page.kind.render(page, data);
  patch(root, sidebar(account), h("main", { "data-key": page.path }, banner(), content));
  page.kind.drawn?.(page, data);
  const title = root.querySelector("h1");
  document.title = title ? `${title.textContent} · OneZone` : "OneZone";
  if (title && page.needsFocus) {
    page.needsFocus = false;
    title.focus({ preventScroll: true });
  }
}

function forgetUser() {
  clearNotices();
  document.querySelector("dialog")?.close();
}

const brand = (detail) => h("div.brand", h("img", { src: "logo.svg", alt: "" }), h("div", h("strong", "OneZone"), detail && h("small", detail)));

function sidebar(account) {
  const isHidden = { zone: !account.sees_zone, hosts: !account.sees_hosts };
  const section = page.path === "runbook" ? "zone" : page.path.split("/")[0];
  const entries = Object.entries(SECTIONS).filter(([name]) => !isHidden[name]);
  const tool = (symbol, label, onclick) => h("button.quiet", { "aria-label": label, title: label, onclick }, icon(symbol));
  return h("aside",
    brand(account.zone && `Zone ${account.zone}`),
    h("nav", { "aria-label": "Pages" },
      entries.map(([name, label]) => h("a", { href: `#/${name}`, "aria-current": name === section && "page" }, icon(name), label))),
    h("div.account",
      h("div.named", h("bdi", account.user), h("small", account.group)),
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
  const field = (label, attributes) => h("label", label, h("input", { required: true, ...attributes }));
  return h("main.entrance", { "data-key": "login" },
    h("form.card", { onsubmit: logIn },
      brand(),
      h("h1", "Log in"),
      field("User", { name: "user", autocomplete: "username", autocapitalize: "none", autofocus: true }),
      field("Password or login token", { name: "password", type: "password", autocomplete: "current-password" }),
      h("p.problem", { role: "alert" }, loginError),
      h("button.primary", "Log in")));
}

async function logIn(event) {
  event.preventDefault();
  const answer = await request("POST", "session", Object.fromEntries(new FormData(event.target)));
  loginError = answer.error ?? "";
  if (answer.ok) live.reset("starting");
  redraw();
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
  if (event.key === "/" && search && !event.target.matches("input, textarea")) {
    event.preventDefault();
    search.focus();
  }
});
live.changed = redraw;
applyTheme();
draw();
