// A runbook. The console has its own copy, since it is needed when little else works.

import { h } from "../dom.js";
import { command, heading, inline } from "../widgets.js";

let books = null;

const BLOCKS = {
  heading: (text) => h("h2", text),
  text: (text) => h("p", inline(text)),
  code: command,
  list: (items) => h("ol", items.map((item) => h("li", inline(item)))),
};

export const runbook = {
  views: () => ({}),

  render(page) {
    if (!books) page.has.loading ??= fetch("runbooks.json").then(async (it) => (books = await it.json())).then(page.redraw, () => (page.has.loading = null));
    const name = page.params.name;
    const blocks = books && Object.hasOwn(books, name) && books[name];
    const title = blocks ? name : books ? "No such runbook" : "Runbook";
    return [heading(title, { parent: ["zone", "Zone"] }), blocks && h("article.card.prose", blocks.map(([kind, content]) => BLOCKS[kind](content)))];
  },
};
