// Numbers, sizes and times as people read them.

export const KB = 1024;
export const MB = 1024 * KB;

// A browser needs tens of milliseconds to create its first Intl formatter, so none is used.
const grouped = (text) => text.replace(/\d(?=(\d{3})+(\.|$))/g, "$&,");
export const count = (number) => (number >= 1e9 ? number.toExponential(1) : grouped(String(Number(Number(number).toFixed(2)))));
export const amount = (number) => grouped(number.toFixed(2));

export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

export function bytes(number) {
  const units = ["B", "KB", "MB", "GB", "TB", "PB"];
  const power = Math.min(Math.max(Math.floor(Math.log2(number || 1) / 10), 0), units.length - 1);
  const value = number / KB ** power;
  return `${Number(value.toFixed(value < 100 ? 1 : 0))} ${units[power]}`;
}

export function duration(seconds) {
  const units = [[86400, "d"], [3600, "h"], [60, "min"]];
  const [length, unit] = units.find(([each]) => seconds >= each) ?? [1, "s"];
  return `${Math.max(Math.floor(seconds / length), 0)} ${unit}`;
}

/** The local time, as in 2027-01-31T14:05:09. */
const local = (seconds) => new Date((seconds - new Date(seconds * 1000).getTimezoneOffset() * 60) * 1000).toJSON() ?? "";
export const date = (seconds) => local(seconds).slice(0, 10);
export const clock = (seconds) => local(seconds).slice(11, 16);
export const moment = (seconds) => local(seconds).slice(0, 19).replace("T", " ");

/** "BOOT_FAILURE" and "live-migrate" become "Boot failure" and "Live migrate". */
export const words = (name) => name.charAt(0).toUpperCase() + name.slice(1).toLowerCase().replace(/[_-]/g, " ");

export const capacity = ({ cpu, vcpu, memory_mb }) =>
  [vcpu ? `${vcpu} vCPU` : cpu && `${cpu} CPU`, memory_mb && bytes(memory_mb * MB)].filter(Boolean).join(" · ");
