// A VM's screen: noVNC, through the API's tunnel.

import { socketUrl } from "../connection.js";
import { h, patch } from "../dom.js";
import { badge, command, empty } from "../widgets.js";
import { vmHeading, vmViews } from "./vm.js";

const RECONNECT_MS = 1000;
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
    Object.assign(has, { viewer: null, isConnected: false });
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
    has.isConnected = true;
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
    h("div.screen", { id: "screen", "data-foreign": true }),
    h("p.hint", "Click the screen to type into it. Ctrl+Alt+Shift gives the keyboard back to the page."));
}

export const screen = {
  views: (page) => ({ ...vmViews(page), access: { view: "screen", id: page.id } }),

  render(page, { main, open, access }) {
    if (!main || !access) return main && vmHeading(page, main, open);
    let content = access.refusal && empty("vms", "No screen to show", h("p", `${access.refusal}.`));
    if (!content && !access.has_novnc) {
      content = empty("vms", "noVNC is not installed",
        h("p", "Install it on each server, or set CONSOLE/NOVNC in oned.conf to its directory."), command("sudo apt-get install novnc"));
    }
    return [vmHeading(page, main, open), content ? h("div.card", content) : display(page)];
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
