// Keeps a list's rows in place while the user selects some, so that a click hits the intended row.

import { live } from "./connection.js";
import { PAGE_ROWS } from "./widgets.js";

/** @typedef {{ id: number, hasLeft?: boolean }} Row */

const isAimingAtCheckbox = () => matchMedia("(hover: hover)").matches && document.querySelector("td.lead:hover") !== null;

/**
 * Return the rows to draw, and remember them in `page.has`. While the user selects, the former order is kept:
 * new rows are appended, and a row that the server no longer sends stays, marked with `hasLeft`.
 * @param {{ params: object, has: { drawn?: { query: string, rows: Row[] } } }} page
 * @param {Row[]} rows
 * @param {boolean} hasSelection
 */
export function steadyRows(page, rows, hasSelection) {
  const query = JSON.stringify(page.params);
  const { drawn } = page.has;
  const isSelecting = (hasSelection || isAimingAtCheckbox()) && !document.querySelector("dialog[open]");
  const former = isSelecting && drawn?.query === query ? drawn.rows : [];
  /** @type {Map<number, Row>} */
  const byId = new Map(former.map((row) => [row.id, { ...row, hasLeft: true }]));
  for (const row of rows) byId.set(row.id, row);
  const shown = [...byId.values()].slice(0, 2 * PAGE_ROWS);
  // Until a new query is answered, the rows still belong to the former one.
  if (!live.isWaiting()) page.has.drawn = { query, rows: shown };
  return shown;
}
