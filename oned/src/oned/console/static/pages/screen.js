// A VM's screen: noVNC, through the API's tunnel.

import { socketUrl } from "../connection.js";
import { h, patch } from "../dom.js";
import { badge, command, empty, facts, link, mono } from "../widgets.js";
import { lacksScreen, panel, vmButton, vmHeading, vmViews } from "./vm.js";

const RECONNECT_MS = 1000;
const FAILURES_BEFORE_ADVICE = 3;
const SHIFT = [0xffe1, "ShiftLeft"];
const SHIFTED = /[A-Z~!@#$%^&*()_+{}|:"<>?]/; // QEMU finds the key on a US keyboard, but does not press Shift.

function disconnect({ has }) {
  const { viewer } = has;
  Object.assign(has, { viewer: null, isConnected: false, attempt: null });
  viewer?.disconnect();
}

/** Connect, and again whenever the tunnel ends: its server may have died, or the VM has moved. */
async function connect(page, target, password) {
  const { has } = page;
  const attempt = (has.attempt = {});
  const retry = () => {
    if (has.attempt !== attempt) return;
    Object.assign(has, { viewer: null, isConnected: false, failures: (has.failures ?? 0) + 1 });
    page.redraw();
    setTimeout(() => {
      if (has.attempt === attempt) has.attempt = null;
      page.redraw();
    }, RECONNECT_MS);
  };
  const RFB = await import(new URL("novnc/core/rfb.js", document.baseURI)).then((module) => module.default, retry);
  if (!RFB || has.attempt !== attempt) return;
  patch(target);
  const viewer = new RFB(target, socketUrl(`tunnel/vm/${page.id}/vnc`), { credentials: { password }, wsProtocols: ["binary"] });
  has.viewer = Object.assign(viewer, { scaleViewport: true, background: "transparent" });
  viewer.addEventListener("disconnect", retry);
  viewer.addEventListener("connect", () => {
    Object.assign(has, { isConnected: true, failures: 0 });
    page.redraw();
  });
}

function display({ has }) {
  const button = (label, onclick) => h("button.small", { disabled: !has.isConnected, onclick }, label);
  // Phones show their keyboard only for a field, and a guest has no clipboard to paste into.
  const onsubmit = (event) => {
    event.preventDefault();
    for (const character of event.target.elements.text.value) {
      const code = character.codePointAt(0);
      if (SHIFTED.test(character)) has.viewer?.sendKey(...SHIFT, true);
      has.viewer?.sendKey(code < 0x100 ? code : 0x1000000 + code);
      if (SHIFTED.test(character)) has.viewer?.sendKey(...SHIFT, false);
    }
    has.viewer?.sendKey(0xff0d, "Enter");
    event.target.reset();
  };
  const field = { name: "text", placeholder: "Type a line, then Enter", "aria-label": "Line to type into the guest", autocomplete: "off", autocapitalize: "none" };
  return h("div.card.flush", { "data-key": "display" },
    h("div.toolbar",
      badge(has.isConnected ? "good" : "warn", has.isConnected ? "Connected" : "Connecting"),
      h("form", { onsubmit }, h("input", field)),
      h("div.buttons",
        button("Keyboard", () => has.viewer.focus()),
        button("Ctrl+Alt+Del", () => has.viewer.sendCtrlAltDel()),
        button("Full screen", () => document.getElementById("screen").requestFullscreen()))),
    has.failures >= FAILURES_BEFORE_ADVICE && h("p.hint", { "data-key": "advice" }, "If the VM got its screen while it was running, power it off and start it."),
    h("div.screen", { id: "screen", "data-foreign": true }),
    h("p.hint", "Click the screen to type into it. Ctrl+Alt+Shift gives the keyboard back to the page."));
}

/** What the user of an installer needs beside the screen. */
function installing(vm) {
  const isos = vm.disks.filter((it) => it.is_cdrom);
  const eject = (it) => vmButton(vm, `Eject ${it.image}`, "iso-eject", { item: it.id, style: "small" });
  const settings = ({ ip, mask, gateway, dns }) =>
    facts({ Address: mono(ip), Mask: mask && mono(mask), Gateway: gateway && mono(gateway), "Name servers": dns && mono(dns) });
  return isos.length > 0 && vm.boot_order && panel("Installing from an ISO", isos.map(eject),
    h("p.muted", "Boot order: ", link(`vms/${vm.id}/hardware`, vm.boot_order.join(", ")), ". ",
      vm.guest_settings.length > 0 && "Unless the network has a DHCP server, enter these settings in the installer."),
    vm.guest_settings.map(settings));
}

export const screen = {
  views: (page) => ({ ...vmViews(page), access: { view: "screen", id: page.id } }),

  render(page, { main, open, access }) {
    if (!main || !access) return main && vmHeading(page, main, open);
    const why = main.group === "running" ? h("p", `${access.refusal}.`) : [h("p", "The screen opens when the VM runs."), main.reason && h("p.text", main.reason)];
    let content = access.refusal && empty("vms", "No screen to show", why);
    if (lacksScreen(main)) {
      content = empty("vms", "No screen to show", h("p", "This VM has no screen. With one, you can use the guest while it boots, and without a network."), vmButton(main, "Add screen", "screen", { style: "primary" }));
    } else if (!content && !access.has_novnc) {
      content = empty("vms", "noVNC is not installed",
        h("p", "Install it on each server, or set CONSOLE/NOVNC in oned.conf to its directory."), command("sudo apt-get install novnc"));
    }
    return [vmHeading(page, main, open), content ? h("div.card", content) : display(page), installing(main)];
  },

  drawn(page, { access }) {
    const target = document.getElementById("screen");
    if (!target) disconnect(page);
    else if (!page.has.attempt) connect(page, target, access.password);
  },

  leave: disconnect,
};

addEventListener("keydown", (event) => {
  if (!(event.ctrlKey && event.altKey && event.shiftKey && event.target.closest("#screen"))) return;
  event.stopPropagation();
  dispatchEvent(new Event("blur")); // noVNC then releases the keys, which would stay pressed in the guest.
  document.querySelector("h1").focus();
}, { capture: true });
