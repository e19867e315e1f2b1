// A drop-down list of buttons. Arrow keys move within it, and Escape closes it.

import { h } from "./dom.js";

/** Nothing is drawn without buttons. `label` is a text, or { text, name, style } for one of many alike. */
export function menu(label, ...buttons) {
  const { text = label, name, style = "" } = label;
  const shown = buttons.flat(Infinity).filter(Boolean);
  return shown.length > 0 && h("details.menu", { "data-key": text }, h(`summary.button.${style}`, { "aria-label": name }, text), h("div", shown));
}

const openMenu = () => document.querySelector("details.menu[open]");

/** The focus returns to the menu's button, also after the dialog that an entry opens. */
function close(open) {
  if (open.contains(document.activeElement)) open.firstChild.focus();
  open.open = false;
}

addEventListener("click", ({ target }) => {
  const open = openMenu();
  if (open && !open.firstChild.contains(target)) close(open);
}, true);

addEventListener("focusin", ({ target }) => {
  const open = openMenu();
  if (open && !open.contains(target)) open.open = false;
});

addEventListener("keydown", (event) => {
  const [own, step] = [event.target.closest?.("details.menu"), { ArrowDown: 1, ArrowUp: -1 }[event.key]];
  if (event.key === "Escape" && openMenu()) close(openMenu());
  if (!own || !step) return;
  event.preventDefault();
  own.open = true;
  const entries = [...own.querySelectorAll("div > *")];
  const at = entries.indexOf(event.target);
  entries.at(at < 0 ? Math.min(step, 0) : (at + step) % entries.length).focus();
});
