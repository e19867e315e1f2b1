// The tabs of the Backups page (stored backups, jobs, each VM's last backup), and the page of a job.

import { timeZone } from "../daytime.js";
import { h } from "../dom.js";
import { count, duration, moment, words } from "../format.js";
import { formButton } from "../forms.js";
import { blocked, nextBackup, openJob } from "../nightly.js";
import { selectionOf } from "../selected.js";
import { badge, card, choices, empty, facts, heading, link, list, listCard, listQuery, muted, named, reference, table } from "../widgets.js";
import { buttonFor, changeOwnerButton, deleteButton, factsCard, trouble } from "./common.js";
import { backupColumns } from "./images.js";
import { repeats } from "./vm_history.js";

/**
 * @typedef {{id: number, path: string, offset: number, params: Record<string, string>, has: {section?: string},
 *   live: {now: () => number}, set: (params: object) => void}} Page
 * @typedef {{id: number, name: string, owner: string, datastore: number, datastore_name?: string, keep_last: number | null, is_incremental: boolean | null, covers_all: boolean,
 *   vms: number, done: number, failed: number, is_running: boolean, last_run: number, seconds: number, next_run: number | null, obstacle: string}} Job
 * @typedef {{id: number, time: number, message: string}} Schedule
 * @typedef {Job & {members: object, schedules: Schedule[], error: string, may_manage: boolean}} JobDetails
 * @typedef {{id: number, name: string | null, status: string | null, cause: string, obstacle: string}} Member
 * @typedef {{id: number, name: string, owner: string, group: string, last: number, cause: string, job: number}} Vm
 */

const TABS = { backups: "Stored backups", backupjobs: "Jobs", "backups/vms": "VM coverage" };
/** For how many hours a backup may count as recent: a day, a week or a month, plus time for the run. */
const PERIODS = { 36: "36 hours", 192: "8 days", 768: "32 days" };
/** @type {Record<string, string>} */
const TONES = { missing: "bad", outdated: "warn", unknown: "plain", recent: "good", failed: "bad", waiting: "warn", running: "info", done: "good" };

/** @param {string} text */
const causeNote = (text) => text && h("small.note.whole.risky", text);

/** Returns the heading and tabs, and marks Backups in the navigation. @param {Page} page */
function header(page) {
  page.has.section = "backups";
  return [
    heading("Backups", {}, formButton("Add backup job", { form: "backupjob-create" }, { style: "primary", done: openJob })),
    h("nav.tabs", { "aria-label": "Backups" }, Object.entries(TABS).map(([path, label]) => h("a", { href: `#/${path}`, "aria-current": path === page.path && "page" }, label))),
  ];
}

export const backups = {
  /** @param {Page} page */
  views: (page) => ({ main: listQuery("backups", page) }),

  /** @param {Page} page @param {{main?: object}} data */
  render: (page, { main }) => [
    header(page),
    list(page, main, {
      search: "Search name, ID or owner",
      columns: backupColumns(page),
      nothing: empty("backups", "No backups yet", h("p", "Add a backup job, or open one of the ", link("vms", "virtual machines"), " and choose Back up in its Backups tab.")),
    }),
  ],
};

/** The result of a job's last run, as a badge. @param {Job} job */
function result({ is_running, failed, done, vms, last_run }) {
  if (is_running) return badge("info", `Running, ${count(done + failed)} of ${count(vms)}`);
  if (failed) return badge("bad", `${count(failed)} of ${count(vms)} failed`);
  if (!last_run) return badge("plain", "Never run");
  return badge(done > 0 && done === vms ? "good" : "warn", `${count(done)} of ${count(vms)} backed up`);
}

/** @type {Record<string, (job: Job) => unknown>} */
const JOB_COLUMNS = {
  Name: (job) => named(link(`backupjobs/${job.id}`, job.name), `#${job.id}`),
  Result: result,
  Owner: (job) => h("bdi", job.owner),
  VMs: (job) => (job.covers_all ? "All" : count(job.vms)),
  Datastore: (job) => (job.datastore < 0 ? "None" : reference("datastores", job.datastore, job.datastore_name, "A datastore")),
  "Last run": (job) => job.last_run > 0 && named(moment(job.last_run), !job.is_running && job.done + job.failed > 0 && `Took ${duration(job.seconds)}`),
  "Next run": (job) => {
    if (job.obstacle) return blocked(job.obstacle);
    return job.next_run ? moment(job.next_run) : badge("warn", "Not scheduled");
  },
};

export const backupJobs = {
  /** @param {Page} page */
  views: (page) => ({ main: listQuery("backupjobs", page) }),

  /** @param {Page} page @param {{main?: object}} data */
  render: (page, { main }) => [
    header(page),
    list(page, main, {
      search: "Search name, ID or owner",
      columns: JOB_COLUMNS,
      nothing: empty("backups", "No backup jobs yet", h("p", "A job backs up a set of VMs every night, and deletes their old backups.")),
    }),
  ],
};

/** @type {Record<string, (vm: Member) => unknown>} */
const MEMBER_COLUMNS = {
  Name: (vm) => [named(vm.name ? link(`vms/${vm.id}/backups`, vm.name) : "Deleted, or not shared with you", `#${vm.id}`), causeNote(vm.obstacle)],
  "Last run": (vm) => (vm.status ? [badge(TONES[vm.status], words(vm.status)), causeNote(vm.cause)] : muted("Not backed up")),
};

/** @param {JobDetails} job */
function scheduleCard(job) {
  const button = buttonFor(job);
  /** @type {Record<string, (schedule: Schedule) => unknown>} */
  const columns = { "Next run": ({ time, message }) => [named(moment(time), timeZone()), causeNote(message)], Repeat: repeats };
  if (job.may_manage) {
    columns.Actions = ({ id }) => h("div.buttons",
      button("Set time", "backupjob-schedule", { item: id, style: "small" }),
      button("Remove schedule", "backupjob-unschedule", { item: id, style: "small.risky" }));
  }
  return card("Schedule", job.schedules.length ? table(columns, job.schedules) : [
    job.may_manage && formButton("Set time", { form: "backupjob-schedule", id: job.id }, { subject: job.name, style: "small.corner" }),
    h("p.muted", "None. The job runs only when someone starts it."),
  ]);
}

/** @param {JobDetails} job */
function jobButtons(job) {
  const button = buttonFor(job);
  return [
    job.is_running ? button("Stop this run", "backupjob-cancel") : button("Run now", "backupjob-run", { style: "primary" }),
    !job.is_running && job.failed > 0 && button("Retry failed VMs", "backupjob-retry"),
    button("Edit", "backupjob-edit"),
    button("Rename", "backupjob-rename"),
    changeOwnerButton("backupjob", job),
    deleteButton("backupjob", job, "backupjobs"),
  ];
}

export const backupJob = {
  /** @param {Page} page */
  views: (page) => ({ main: { view: "backupjob", id: page.id, offset: page.offset } }),

  /** @param {Page} page @param {{main?: JobDetails}} data */
  render(page, { main: job }) {
    page.has.section = "backups";
    return job && [
      heading(job.name, { parent: ["backupjobs", "Backup jobs"], beside: result(job) }, job.may_manage && jobButtons(job)),
      trouble("bad", "This job cannot back up any VM", job.obstacle),
      trouble("bad", "The latest failure", job.error),
      factsCard(facts({
        ID: job.id,
        Owner: job.owner,
        Datastore: JOB_COLUMNS.Datastore(job),
        VMs: JOB_COLUMNS.VMs(job),
        Mode: job.is_incremental === null ? "As each VM is set" : job.is_incremental ? "Incremental" : "Full",
        Kept: job.keep_last === null ? "As each VM is set" : job.keep_last ? `The last ${job.keep_last} of each VM` : "All",
        "Last run": JOB_COLUMNS["Last run"](job),
      })),
      scheduleCard(job),
      listCard(page, "VMs", job.members, MEMBER_COLUMNS, "None."),
    ];
  },
};

/** The key of PERIODS that the page's URL selects. @param {Page} page */
const chosenHours = ({ params }) => (Object.hasOwn(PERIODS, params.hours) ? params.hours : "36");

/** @param {Page} page @returns {Record<string, (vm: Vm) => unknown>} */
const coverageColumns = (page) => ({
  Name: (vm) => named(link(`vms/${vm.id}/backups`, vm.name), `#${vm.id}`),
  Backup: (vm) => [badge(TONES[vm.group], words(vm.group)), causeNote(vm.cause)],
  Owner: (vm) => h("bdi", vm.owner),
  "Last backup": (vm) => {
    if (vm.group === "unknown") return muted("Not shared with you");
    return vm.last ? named(`${duration(page.live.now() - vm.last)} ago`, moment(vm.last)) : muted("None");
  },
  "Next backup": nextBackup,
});

export const backupCoverage = {
  /** @param {Page} page */
  views: (page) => ({ main: { ...listQuery("backup-coverage", page), seconds: Number(chosenHours(page)) * 3600 } }),

  /** @param {Page} page @param {{main?: {rows: Vm[]}}} data */
  render: (page, { main }) => [
    header(page),
    h("div.card.toolbar", muted("A finished backup counts as recent for"),
      choices("A backup is recent for", Object.entries(PERIODS), chosenHours(page), (/** @type {string} */ hours) => page.set({ hours, offset: 0 }))),
    list(page, main, {
      search: "Search name, ID, label or owner",
      columns: coverageColumns(page),
      selection: main && selectionOf(page, main.rows),
      nothing: empty("vms", "No virtual machines yet", h("p", link("vms/new", "Create the first one"))),
    }),
  ],
};
