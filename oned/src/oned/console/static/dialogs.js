// Back closes a dialog, and stays on the page. Any dialog that is added to the body behaves so.
//
// A dialog adds an entry to the history. Removing that entry when it closes would race with a page
// that opens next. So the entry stays, the next dialog uses it again, and Back skips it.

const openDialogs = () => document.querySelectorAll("dialog[open]");
export const closeDialogs = () => openDialogs().forEach((it) => it.close());

let present = history.state;

new MutationObserver(() => {
  if (!openDialogs().length || history.state?.isAbove) return;
  const pair = Math.random();
  history.replaceState({ pair }, "");
  history.pushState((present = { pair, isAbove: true }), "");
}).observe(document.body, { childList: true });

addEventListener("popstate", ({ state }) => {
  const isBelow = present?.isAbove && present.pair === state?.pair;
  present = state;
  if (isBelow && !openDialogs().length) history.back();
  closeDialogs();
});
