// Line graphs of monitoring samples. They span the chosen period, and the capacity if there is one.

import { h } from "./dom.js";
import { KB, bytes, clock, plural } from "./format.js";
import { card, choices } from "./widgets.js";

const PERIODS = [[3600, "1 hour"], [6 * 3600, "6 hours"], [12 * 3600, "12 hours"]];
const [WIDTH, HEIGHT] = [300, 100];
/** A line is broken where samples are this many times further apart than usual. */
const GAP = 3;

const perSecond = (value) => `${bytes(value)}/s`;
const GRAPHS = [
  ["CPU", (percent) => plural(percent / 100, "core"), { cpu: "" }],
  ["Memory", (kb) => bytes(kb * KB), { memory_kb: "" }],
  ["Network", perSecond, { received: "in", sent: "out" }],
  ["Disk", perSecond, { read: "read", written: "write" }],
];

export const period = (page) => PERIODS.find(([seconds]) => seconds === Number(page.params.period))?.[0] ?? PERIODS[0][0];

export function graphs(page, data) {
  const shown = GRAPHS.filter(([, , lines]) => data?.cpu.length && Object.keys(lines)[0] in data);
  return card("Load",
    choices("Period", PERIODS, period(page), (seconds) => page.set({ period: seconds })),
    shown.length
      ? h("div.graphs", shown.map((each) => graph(page, data, ...each)))
      : h("p.muted", data ? "No samples in this period. They arrive every half minute or so while it runs." : "Loading…"));
}

/** Split points where nothing was measured, as while a VM was off. */
function stretches(points) {
  const steps = points.slice(1).map(([time], index) => time - points[index][0]);
  const usual = steps.toSorted((a, b) => a - b)[steps.length >> 1];
  const found = [];
  points.forEach((point, index) => (index && steps[index - 1] <= GAP * usual ? found.at(-1).push(point) : found.push([point])));
  return found;
}

function graph(page, data, title, format, lines) {
  const end = Math.max(page.live.now(), data.cpu.at(-1)[0]);
  const start = end - period(page);
  const series = Object.entries(lines).map(([name, label]) => ({ label, points: data[name].filter(([time]) => time >= start) }));
  const highest = Math.max(0, ...series.flatMap(({ points }) => points.map(([, value]) => value)));
  const capacity = data.capacity[Object.keys(lines)[0]];
  const top = capacity ? Math.max(capacity, highest) : 2 ** Math.ceil(Math.log2(Math.max(highest, KB)));
  const x = (time) => ((WIDTH * (time - start)) / (end - start)).toFixed(1);
  const y = (value) => (HEIGHT - (HEIGHT * value) / top).toFixed(1);
  const at = page.has.pointed ?? end;
  const legend = ({ label, points }) => {
    const value = points.findLast(([time]) => time <= at)?.[1];
    return value === undefined ? `${label} –` : `${label} ${format(value)}${capacity ? ` of ${format(capacity)}` : ""}`;
  };
  const point = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    page.has.pointed = event.type === "pointermove" ? start + ((end - start) * (event.clientX - box.x)) / box.width : null;
    page.redraw();
  };
  const paths = series.map(({ points }, index) => {
    const runs = stretches(points).map((run) => [`M${run.map(([time, value]) => `${x(time)} ${y(value)}`).join("L")}h0`, x(run[0][0])]);
    return [
      h(`path.area.series${index}`, { d: runs.map(([line, left]) => `${line}V${HEIGHT}H${left}z`).join("") }),
      h(`path.line.series${index}`, { d: runs.map(([line]) => line).join("") }),
    ];
  });
  const description = `${title}, at most ${format(highest)} on a scale of ${format(top)}`;
  const attributes = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": description };
  return h("figure",
    h("figcaption", h("strong", title), series.map((it, index) => h(`span.legend.series${index}`, legend(it)))),
    h("div.plot",
      h("div.scale", { "aria-hidden": "true" }, [top, top / 2, 0].map((it) => h("small", format(it)))),
      h("svg", { ...attributes, onpointermove: point, onpointerleave: point },
        h("path.grid", { d: `M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}` }), paths, at !== end && h("line", { x1: x(at), x2: x(at), y1: 0, y2: HEIGHT })),
      h("div.axis", h("small", clock(start)), h("small", at === end ? `peak ${format(highest)}` : clock(at)), h("small", clock(end)))));
}
