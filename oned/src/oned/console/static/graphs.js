// Line graphs of monitoring samples.

import { h } from "./dom.js";
import { KB, bytes, clock, count } from "./format.js";
import { card, choices } from "./widgets.js";

const PERIODS = [[3600, "1 hour"], [6 * 3600, "6 hours"], [12 * 3600, "12 hours"]];
const [WIDTH, HEIGHT] = [300, 100];

const perSecond = (value) => `${bytes(value)}/s`;
const GRAPHS = [
  ["CPU", (percent) => `${count(percent / 100)} cores`, { cpu: "" }],
  ["Memory", (kb) => bytes(kb * KB), { memory_kb: "" }],
  ["Network", perSecond, { received: "in", sent: "out" }],
  ["Disk", perSecond, { read: "read", written: "write" }],
];

export const period = (page) => PERIODS.find(([seconds]) => seconds === Number(page.params.period))?.[0] ?? PERIODS[0][0];

export function graphs(page, data) {
  if (!data?.cpu.length) {
    return card("Load", h("p.muted", data ? "No samples yet. They arrive every half minute or so while it runs." : "Loading…"));
  }
  const shown = GRAPHS.filter(([, , lines]) => Object.keys(lines)[0] in data);
  return card("Load",
    choices("Period", PERIODS, period(page), (seconds) => page.set({ period: seconds })),
    h("div.graphs", shown.map((each) => graph(page, data, ...each))));
}

function graph(page, data, title, format, lines) {
  const [start, end] = [data.cpu[0][0], data.cpu.at(-1)[0]];
  const series = Object.entries(lines).map(([name, label]) => ({ label, points: data[name] }));
  const highest = Math.max(0, ...series.flatMap(({ points }) => points.map(([, value]) => value)));
  const x = (time) => ((WIDTH * (time - start)) / (end - start || 1)).toFixed(1);
  const y = (value) => (HEIGHT - 2 - ((HEIGHT - 12) * value) / (highest || 1)).toFixed(1);
  const at = page.has.pointed ?? end;
  const valueAt = (points) => (points.findLast(([time]) => time <= at) ?? points[0])?.[1] ?? 0;
  const point = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    page.has.pointed = event.type === "pointermove" ? start + ((end - start) * (event.clientX - box.x)) / box.width : null;
    page.redraw();
  };
  const paths = series.map(({ points }, index) => {
    if (!points.length) return null;
    const steps = points.length > 1 ? points.map(([time, value]) => `${x(time)} ${y(value)}`) : [0, WIDTH].map((it) => `${it} ${y(points[0][1])}`);
    const line = `M${steps.join("L")}`;
    return [h(`path.area.series${index}`, { d: `${line}V${HEIGHT}H${steps[0].split(" ")[0]}z` }), h(`path.line.series${index}`, { d: line })];
  });
  const attributes = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": `${title}, at most ${format(highest)}` };
  return h("figure",
    h("figcaption", h("strong", title), series.map(({ label, points }, index) => h(`span.legend.series${index}`, `${label} ${format(valueAt(points))}`))),
    h("svg", { ...attributes, onpointermove: point, onpointerleave: point }, paths, at !== end && h("line", { x1: x(at), x2: x(at), y1: 0, y2: HEIGHT })),
    h("div.axis", h("small", clock(start)), h("small", at === end ? `peak ${format(highest)}` : clock(at)), h("small", clock(end))));
}
