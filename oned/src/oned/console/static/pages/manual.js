// The manual, and the runbooks in it. Every server has the pages, and needs no leader to show them.

import { request } from "../connection.js";
import { h } from "../dom.js";
import { heading, manualLink, searchBox } from "../widgets.js";

/**
 * @typedef {string | [string, Record<string, string>, TreeNode[]]} TreeNode A text, or [tag, attributes, children].
 * @typedef {Record<string, string>} Params
 * @typedef {{ ok: boolean, status: number, error?: string, title: string, blocks: TreeNode[], is_file?: boolean }} Answer
 * @typedef {{ query?: string, answer?: Answer, place?: string }} State
 * @typedef {{ params: Params, has: State, needsFocus: boolean, redraw: () => void }} Page
 */

/** The `place` while search results are shown. */
const RESULTS = "results";

/** @param {string} file */
const fileUrl = (file) => `manual?${new URLSearchParams({ file })}`;

/**
 * Convert a node of the server's tree into a child for `h`.
 * @param {TreeNode} node
 * @returns {string | Element}
 */
function element(node) {
  if (typeof node === "string") return node;
  const [tag, { anchor, start, href, page, section, file, alt, width }, nodes] = node;
  const children = nodes.map(element);
  if (tag === "img") return h("img", { src: fileUrl(file), alt, width });
  if (page || file) return manualLink(page || file, section, children);
  if (href) return h("a", { href, target: "_blank", rel: "noreferrer" }, children);
  if (tag === "table") return h("div.scrolls", { tabindex: 0 }, h("table", children));
  return h(tag, { "data-anchor": anchor, start, tabindex: anchor && -1 }, children);
}

/**
 * Return the server's answer to `query`, or undefined until it has arrived.
 * @param {Page} page
 * @param {string} query
 */
function load(page, query) {
  if (page.has.query !== query) {
    Object.assign(page.has, { query, answer: undefined });
    request("GET", `manual?${query}`).then((/** @type {Answer} */ answer) => {
      if (page.has.query === query) page.has.answer = answer;
      page.redraw();
    });
  }
  return page.has.answer;
}

/**
 * Return a kind of page that shows the manual's page which `nameOf(params)` names, or the results of a search.
 * @param {string} noun
 * @param {string[]} parent
 * @param {(params: Params) => string} nameOf
 */
const reader = (noun, parent, nameOf) => ({
  views: () => ({}),

  /** @param {Page} page */
  render(page) {
    const name = nameOf(page.params);
    const search = page.params.search?.trim();
    const query = String(new URLSearchParams(search ? { search } : { page: name }));
    const answer = load(page, query);
    const above = { parent: name === "README" && !search ? undefined : parent };
    const box = h("div.manual-search", { role: "search", "data-key": `search ${name}` }, searchBox(page, "Search the manual"));
    if (!answer) return [heading("Manual", above), box];
    if (answer.status === 404) return [heading(`No such ${noun}`, above), box];
    if (!answer.ok) {
      const retry = () => {
        page.has.query = undefined;
        page.redraw();
      };
      return [heading("Not available", { ...above, detail: answer.error }, h("button", { onclick: retry }, "Try again")), box];
    }
    // A long page is built once, not at every redraw.
    const isDrawn = document.querySelector("article.manual")?.getAttribute("data-key") === query;
    const download = answer.is_file && h("a.button", { href: fileUrl(name), download: name.split("/").at(-1) }, "Download");
    return [heading(answer.title, above, download), box, h("article.card.manual", { "data-key": query, "data-foreign": true }, !isDrawn && answer.blocks.map(element))];
  },

  /** @param {Page} page */
  drawn(page) {
    const place = page.params.search?.trim() ? RESULTS : `${page.has.query}#${page.params.section ?? ""}`;
    if (!page.has.answer || page.has.place === place) return;
    // The search box keeps the focus while the user types or deletes.
    if ([place, page.has.place].includes(RESULTS) && document.activeElement?.matches(".search")) {
      page.has.place = place;
      return;
    }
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
