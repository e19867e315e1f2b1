// The control for a time of day. Users see their own time zone, and the server gets UTC.

import { h } from "./dom.js";

/** Adds minutes to a time such as "02:00". @param {string} time @param {number} minutes */
const shifted = (time, minutes) => time && new Date(Date.parse(`2000-01-01T${time}Z`) + minutes * 60000).toISOString().slice(11, 16);

/** Converts a local time of day to UTC, with today's offset. @param {string} time */
export const toUtc = (time) => shifted(time, new Date().getTimezoneOffset());

export const timeZone = () => Intl.DateTimeFormat().resolvedOptions().timeZone.replaceAll("_", " ");

export const daytime = {
  /** @param {{value: string}} field @param {object} attributes */
  draw: (field, attributes) => [
    h("input", { ...attributes, type: "time", value: shifted(field.value, -new Date().getTimezoneOffset()) }),
    h("small", `In your time zone, ${timeZone()}.`),
  ],
  /** @param {HTMLInputElement[]} inputs */
  read: ([input]) => toUtc(input.value),
};
