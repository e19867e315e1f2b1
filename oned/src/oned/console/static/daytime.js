// The control for a time of day, and the user's time zone, which every form sends to the server.

import { h } from "./dom.js";

/** The zone's IANA name, such as America/New_York. */
export const timeZone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

export const daytime = {
  /** @param {{value: string}} field @param {object} attributes */
  draw: (field, attributes) => [h("input", { ...attributes, type: "time", value: field.value }), h("small", `In your time zone, ${timeZone()}.`)],
};
