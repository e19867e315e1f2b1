// The list of hosts, and one host with its problems and VMs.

import { h } from "../dom.js";
import { KB, MB, bytes, count, words } from "../format.js";
import { graphs, period } from "../graphs.js";
import { selectionOf } from "../selected.js";
import { badge, by, callout, command, facts, heading, inline, link, listCard, meter, named, paging, state } from "../widgets.js";
import { hostAvailability, totalsQuery } from "./availability.js";
import { addButton, buttonFor, deleteButton, listPage } from "./common.js";
import { checkButton, checkResult, forgetCheck } from "./host_check.js";
import { isInMaintenance, maintenanceBadge, maintenanceCard } from "./maintenance.js";
import { vmColumns } from "./vms.js";

const cpu = (it) => it.cpu > 0 && meter(it.cpu_booked, it.cpu, `${count(it.cpu_booked / 100)} of ${count(it.cpu / 100)} cores`);
const memory = (it) => it.memory_kb > 0 && meter(it.memory_booked_kb, it.memory_kb, `${bytes(it.memory_booked_kb * KB)} of ${bytes(it.memory_kb * KB)}`);
const states = (it) => [state(it), it.fence && [" ", badge("warn", words(it.fence))], it.maintenance && [" ", maintenanceBadge(it)]];

export const space = (freeMb, totalMb) => totalMb > 0 && meter(totalMb - freeMb, totalMb, `${bytes(freeMb * MB)} free of ${bytes(totalMb * MB)}`);

export const hosts = listPage("hosts", {
  title: "Hosts",
  search: "Search name, ID or cluster",
  columns: () => ({
    Name: by("name", (it) => named(link(`hosts/${it.id}`, it.name), `#${it.id} · cluster ${it.cluster}`)),
    State: by("group", (it) => [states(it), it.error && h("small.note", it.error)]),
    VMs: by("vms", (it) => count(it.vms)),
    "CPU booked": by("cpu_booked", cpu),
    "Memory booked": by("memory_booked_kb", memory),
  }),
  buttons: () => addButton("Add host", "host-create", "hosts"),
  advice: "Add a machine that has libvirt and accepts the zone's SSH key.",
});

export const host = {
  views: (page) => ({
    main: { view: "host", id: page.id },
    load: { view: "host-graphs", id: page.id, seconds: period(page) },
    ...totalsQuery(page, page.id),
    vms: { view: "vms", host: page.id, ...paging(page) },
  }),

  render(page, { main, availability, load, vms }) {
    if (!main) return null;
    const { Host, ...columns } = vmColumns(page, vms);
    return [
      heading(main.name, { parent: ["hosts", "Hosts"], beside: states(main) }, main.may_manage && buttons(page, main)),
      checkResult(page, main),
      troubles(main),
      maintenanceCard(main),
      h("div.card", { "data-key": "facts" }, facts({
        ID: main.id, Cluster: main.cluster, Hypervisor: [main.hypervisor, main.arch].filter(Boolean).join(" · "), Processor: main.modelname,
        "CPU booked": cpu(main), "Memory booked": memory(main), Disk: space(main.disk_free_mb, main.disk_mb),
      })),
      hostAvailability(main, availability, () => forgetCheck(page)),
      graphs(page, load),
      h("div.vm-list", { "data-key": "vms" }, listCard(page, "Virtual machines", vms, columns, main.vms ? "None that you may see." : "No VMs are on this host.", undefined, vms && selectionOf(page, vms.rows))),
      vms?.total > 0 && !page.account.is_admin && main.vms > vms.total && h("p.muted", `It has ${count(main.vms - vms.total)} more that you may not see.`),
    ];
  },
};

function buttons(page, it) {
  const button = buttonFor(it);
  const isOff = ["disabled", "offline"].includes(it.group);
  return [
    it.group !== "offline" && checkButton(page),
    isOff ? button("Enable", isInMaintenance(it) ? "host-maintenance-end" : "host-enable") : button("Disable", "host-disable"),
    (!it.maintenance || it.maintenance === "RETURNING" || (it.maintenance === "EMPTIED" && it.vms > 0)) && button("Flush for maintenance", "host-flush"),
    (it.error || it.group === "offline") && it.fence !== "FENCED" && button("Confirm fencing", "host-fenced", { style: "risky" }),
    deleteButton("host", it, "hosts"),
  ];
}

/** Each line has the command that fixes it: in backticks, or after "Run on the host:". */
const findings = (text) => text.split("\n").map((line) => {
  const [, finding = line, fix] = line.match(/^(.*\b[Rr]un (?:on|as)\b[^:`]*:) ([^`]+)$/) ?? [];
  return [h("p.text", inline(finding)), fix && command(fix)];
});

const troubles = (it) => [
  it.error && callout("bad", "This host cannot run VMs", findings(it.error), h("p", "After the fix, check it again: ", h("code", `onehost check ${it.id}`))),
  it.fence_error && callout("bad", "Fencing has not succeeded", h("p.text", it.fence_error), h("p", link("runbook?name=OneZoneFencingFailing", "Runbook"))),
  it.warning && callout("warn", "Warnings", findings(it.warning)),
  it.zombies && callout("warn", "Domains of VMs that should not be on this host", h("p.text", it.zombies)),
  it.orphans && callout("info", "Directories that belong to no VM", h("p.text", it.orphans)),
];
