// What the lists and pages of VMs show of backup jobs.

import { h } from "./dom.js";
import { moment, plural } from "./format.js";
import { formButton } from "./forms.js";
import { badge, link, muted, named } from "./widgets.js";

/**
 * @typedef {{id: number, job: number, visible_job?: {name: string, next_run: number | null} | null, next_own?: number | null, obstacle?: string}} Plan
 */

/** @param {{id: number}} job */
export function openJob({ id }) {
  location.hash = `#/backupjobs/${id}`;
}

/** The button that puts VMs into a new or existing job. @param {number[]} ids */
export const nightlyButton = (ids, { style = "small", subject = plural(ids.length, "VM") } = {}) =>
  formButton("Back up nightly", { form: "backupjob-add-vms", values: { BACKUP_VMS: ids.join(",") } }, { style, subject, done: openJob });

/** Says why a planned backup would not be taken. @param {string} obstacle */
export const blocked = (obstacle) => [badge("bad", "Blocked"), h("small.note.whole", obstacle)];

/** Says when a VM is backed up next: by its job if it has one, or else by its own schedule. @param {Plan} vm */
export function nextBackup({ id, job, visible_job, next_own, obstacle }) {
  if (obstacle) return blocked(obstacle);
  if (job < 0) return link(`vms/${id}/schedule`, next_own ? moment(next_own) : "Not scheduled");
  if (!visible_job) return muted("Unknown: its job is not shared with you");
  return named(link(`backupjobs/${job}`, visible_job.next_run ? moment(visible_job.next_run) : "Its job is not scheduled"), `${visible_job.name} · #${job}`);
}
