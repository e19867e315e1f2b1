// The manual, and the runbooks in it. Every server has the pages, and needs no leader to show them.

import { request } from "../connection.js";
import { h } from "../dom.js";
import { heading, manualLink } from "../widgets.js";

/**
 * @typedef {string | [string, Record<string, string>, TreeNode[]]} TreeNode A text, or [tag, attributes, children].
 * @typedef {Record<string, string>} Params
 * @typedef {{ ok: boolean, status: number, error?: string, title: string, blocks: TreeNode[] }} Answer
 * @typedef {{ name?: string, answer?: Answer, place?: string }} State
 * @typedef {{ params: Params, has: State, needsFocus: boolean, redraw: () => void }} Page
 */

/**
 * Convert a node of the server's tree into a child for `h`.
 * @param {TreeNode} node
 * @returns {string | Element}
 */
function element(node) {
  if (typeof node === "string") return node;
  const [tag, { anchor, start, href, page, section }, nodes] = node;
  const children = nodes.map(element);
  if (page) return manualLink(page, section, children);
  if (href) return h("a", { href, target: "_blank", rel: "noreferrer" }, children);
  if (tag === "table") return h("div.scrolls", { tabindex: 0 }, h("table", children));
  return h(tag, { "data-anchor": anchor, start, tabindex: anchor && -1 }, children);
}

/**
 * Return the server's answer for the page `name`, or undefined until it has arrived.
 * @param {Page} page
 * @param {string} name
 */
function load(page, name) {
  if (page.has.name !== name) {
    Object.assign(page.has, { name, answer: undefined });
    request("GET", `manual?${new URLSearchParams({ page: name })}`).then((/** @type {Answer} */ answer) => {
      if (page.has.name === name) page.has.answer = answer;
      page.redraw();
    });
  }
  return page.has.answer;
}

/**
 * Return a kind of page that shows the manual's page which `nameOf(params)` names.
 * @param {string} noun
 * @param {string[]} parent
 * @param {(params: Params) => string} nameOf
 */
const reader = (noun, parent, nameOf) => ({
  views: () => ({}),

  /** @param {Page} page */
  render(page) {
    const name = nameOf(page.params);
    const answer = load(page, name);
    const above = { parent: name === "README" ? undefined : parent };
    if (!answer) return heading("Manual", above);
    if (answer.status === 404) return heading(`No such ${noun}`, above);
    if (!answer.ok) {
      const retry = () => {
        page.has.name = undefined;
        page.redraw();
      };
      return heading("Not available", { ...above, detail: answer.error }, h("button", { onclick: retry }, "Try again"));
    }
    // A long page is built once, not at every redraw.
    const isDrawn = document.querySelector("article.manual")?.getAttribute("data-key") === name;
    return [heading(answer.title, above), h("article.card.manual", { "data-key": name, "data-foreign": true }, !isDrawn && answer.blocks.map(element))];
  },

  /** @param {Page} page */
  drawn(page) {
    const place = `${page.has.name}#${page.params.section ?? ""}`;
    if (!page.has.answer || page.has.place === place) return;
    const target = [...document.querySelectorAll("[data-anchor]")].find((it) => it.getAttribute("data-anchor") === page.params.section);
    page.needsFocus = !target && (page.needsFocus || Boolean(page.has.place));
    page.has.place = place;
    if (!(target instanceof HTMLElement)) return scrollTo(0, 0);
    target.scrollIntoView();
    target.focus({ preventScroll: true });
  },
});

export const manual = reader("page in the manual", ["manual", "Manual"], (params) => params.page || "README");
export const runbook = reader("runbook", ["zone", "Zone"], (params) => `runbooks/${params.name}`);
