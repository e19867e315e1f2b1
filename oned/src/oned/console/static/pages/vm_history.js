// A VM's snapshots, backups and scheduled actions.

import { timeZone } from "../daytime.js";
import { h } from "../dom.js";
import { MB, bytes, moment, plural } from "../format.js";
import { nextBackup, nightlyButton } from "../nightly.js";
import { badge, by, callout, facts, link, mono, muted, named, pager, paging, serverOrder, state, table, wholeTable } from "../widgets.js";
import { offersForm } from "./common.js";
import { actionLabel, panel, vmButton, vmHeading, vmViews } from "./vm.js";

const small = { style: "small" };
const WEEKDAYS = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
const [ONCE, WEEKLY, MONTHLY, HOURLY] = [-1, 0, 1, 3];
const [END_COUNT, END_DATE] = [1, 2];

const deviceOf = (vm, id) => vm.disks.find((it) => it.id === id)?.target ?? "a detached disk";

export const vmSnapshots = {
  views: vmViews,

  render(page, { main, open }) {
    if (!main) return null;
    const [system, ofDisks] = [main.snapshots.filter((it) => !("disk" in it)), main.snapshots.filter((it) => "disk" in it)];
    const name = (it) => it.name || `Snapshot ${it.id}`;
    const buttons = (it, form, target) => h("div.buttons", ["Revert", "Delete"].map((label) =>
      vmButton(main, label, `${form}-${label.toLowerCase()}`, { ...target, subject: name(it), label: `${label} ${name(it)}`, style: label === "Delete" ? "small.risky" : "small" })));
    const taken = by("time", (it) => moment(it.time));
    const ofDisk = {
      Name: by("name", (it) => named(name(it), it.is_active && "Current base")),
      Disk: by("disk", (it) => mono(deviceOf(main, it.disk))),
      Taken: taken,
      Actions: (it) => buttons(it, "disk-snapshot", { item: it.disk, values: { SNAPSHOT_ID: it.id } }),
    };
    const ofSystem = { Name: by("name", (it) => named(name(it))), Taken: taken, Actions: (it) => buttons(it, "snapshot", { item: it.id }) };
    return [
      vmHeading(page, main, open),
      panel("Disk snapshots", vmButton(main, "Take disk snapshot", "disk-snapshot-create", small),
        ofDisks.length ? wholeTable(page, "disks", ofDisk, ofDisks, (it) => `${it.disk} ${it.id}`) : h("p.muted", "None. A disk snapshot saves the content of one disk.")),
      panel("System snapshots", vmButton(main, "Take system snapshot", "snapshot-create", small),
        system.length ? wholeTable(page, "system", ofSystem, system) : h("p.muted", "None. A system snapshot saves the memory and all disks of a running VM."),
        system.length > 0 && main.has_local_disks &&
          callout("warn", "This VM cannot migrate live", h("p", "Its system snapshots are inside disks on its host. Flushing that host leaves the VM there."))),
    ];
  },
};

export const vmBackups = {
  views: (page) => ({ ...vmViews(page), backups: { view: "vm-backups", id: page.id, ...paging(page) } }),

  render(page, { main, open, backups }) {
    if (!main || !backups) return main && vmHeading(page, main, open);
    const columns = {
      Backup: by("time", (it) => (it.name ? named(link(`images/${it.id}`, moment(it.time)), `#${it.id}`) : named("Not shared with you", `#${it.id}`))),
      State: (it) => it.name && state(it),
      Content: (it) => it.name && [it.disks.map((id) => deviceOf(main, id)).join(", "), it.points > 1 && muted(` · ${plural(it.points, "point")} in time`)],
      Size: by("size_mb", (it) => it.name && bytes(it.size_mb * MB)),
      Datastore: by("datastore"),
      Actions: (it) => it.name && h("div.buttons", vmButton(main, "Restore", "restore", { ...small, item: it.id, label: `Restore the backup of ${moment(it.time)}` })),
    };
    const scheduled = main.schedule.filter((it) => it.action === "backup");
    const times = scheduled.filter((action) => action.is_pending).map((action) => action.time);
    const nightly = (backups.job < 0 || backups.may_join) && offersForm(main, "backup") && nightlyButton([main.id], { subject: main.name });
    const isDue = scheduled.some((it) => it.is_pending && !it.message && it.time <= page.live.now() + 1);
    const refused = scheduled.findLast((it) => it.message && (it.is_pending || it.done > Math.max(0, ...backups.rows.map((row) => row.time ?? 0))));
    return [
      vmHeading(page, main, open),
      (backups.under_way || isDue) && callout("info", backups.under_way === "running" ? "A backup is being taken" : "A backup waits for its turn"),
      refused && callout("bad", "A scheduled backup was refused", h("p.text", refused.message)),
      panel("Backups", [nightly, vmButton(main, "Back up", "backup", { style: "small.primary" })],
        backups.total ? table(columns, backups.rows, undefined, serverOrder(page)) : h("p.muted", "None yet. A backup copies the disks to another datastore, and outlives the VM."),
        pager(page, backups.total)),
      panel("Settings", vmButton(main, "Change settings", "backup-settings", small), facts({
        Mode: backups.why_full ? badge("warn", `Full, because ${backups.why_full}`) : backups.is_incremental ? "Incremental" : "Full",
        Kept: backups.keep_last ? `The last ${backups.keep_last}` : "All",
        Disks: backups.saved.join(", ") || "None",
        "Left out": backups.left_out.length > 0 && badge("warn", backups.left_out.join(", ")),
        "Backup job": backups.job >= 0 && (backups.job_name ? link(`backupjobs/${backups.job}`, backups.job_name) : "One that is not shared with you"),
        Next: nextBackup({ next_own: times.length ? Math.min(...times) : 0, ...backups, id: main.id }),
      })),
    ];
  },
};

export function repeats({ period, days, time_zone, end_type, end_value }) {
  if (period === ONCE) return "Once";
  const numbers = [...new Set(days.split(",").map(Number))];
  let text = `On day ${numbers.join(", ")} of each ${period === MONTHLY ? "month" : "year"}`;
  if (period === HOURLY) text = numbers[0] === 1 ? "Every hour" : `Every ${numbers[0]} hours`;
  if (period === WEEKLY) text = numbers.length === WEEKDAYS.length ? "Every day" : `Every ${numbers.map((it) => WEEKDAYS[it]).join(", ")}`;
  if (text !== "Every hour") text += ` (${time_zone ?? "UTC"})`;
  return [text, end_type === END_COUNT && `, ${plural(end_value, "more time")}`, end_type === END_DATE && `, until ${moment(end_value)}`];
}

function target(vm, { action, args, datastore_name }) {
  const first = args && Number(args.split(",")[0]);
  if (action === "backup") return datastore_name && `To ${datastore_name}`;
  return action === "disk-snapshot-create" ? `Of ${deviceOf(vm, first)}` : args;
}

export const vmSchedule = {
  views: vmViews,

  render(page, { main, open }) {
    if (!main) return null;
    const columns = {
      Action: by("action", (it) => named(actionLabel(it.action), target(main, it))),
      Next: by("time", (it) => (it.is_pending ? named(moment(it.time), timeZone()) : muted("Never again"))),
      Repeat: repeats,
      "Last run": (it) => [it.done > 0 && moment(it.done), it.message && h("small.note.whole.risky", it.message)],
      Actions: (it) => h("div.buttons",
        vmButton(main, "Delete", "unschedule", { item: it.id, style: "small.risky", subject: `scheduled “${actionLabel(it.action)}”`, label: `Delete scheduled ${actionLabel(it.action)}` })),
    };
    return [
      vmHeading(page, main, open),
      panel("Scheduled actions", vmButton(main, "Schedule action", "schedule", small),
        main.schedule.length ? wholeTable(page, "actions", columns, main.schedule) : h("p.muted", "None. The zone can start, stop, snapshot or back up the VM at set times.")),
    ];
  },
};
