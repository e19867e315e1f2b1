// A VM's size, disks, NICs, boot order, screen and PCI devices.

import { h } from "../dom.js";
import { MB, bytes, plural, words } from "../format.js";
import { by, card, facts, link, mono, muted, named, wholeTable } from "../widgets.js";
import { lacksScreen, opens, panel, vmButton, vmHeading, vmViews } from "./vm.js";

const small = { style: "small" };

export const vmHardware = {
  views: (page) => ({ ...vmViews(page), firewall: { view: "vm-firewall", id: page.id } }),

  render: (page, { main, open, firewall }) => main && [
    vmHeading(page, main, open),
    panel("Size", [vmButton(main, "Resize", "resize", small), "cpu_model" in main && vmButton(main, "Set CPU model", "cpu-model", small)],
      facts({ vCPUs: main.vcpus, "CPU model": main.cpu_model === "" ? "Default" : main.cpu_model, "CPU share": plural(main.cpu, "core"), Memory: bytes(main.memory_mb * MB) })),
    panel("Disks", [vmButton(main, "Attach disk", "disk-attach", small), vmButton(main, "Attach ISO", "iso-attach", small)], disks(page, main),
      main.context && h("p.muted", "The CD-ROM ", mono(main.context), " gives the guest its network settings and keys.")),
    panel("Network", vmButton(main, "Attach NIC", "nic-attach", small), nics(page, main, firewall ?? {})),
    panel("Boot and screen", [vmButton(main, "Set boot order", "boot-order", small), lacksScreen(main) && vmButton(main, "Add screen", "screen", small), main.tpm === "" && vmButton(main, "Add TPM", "tpm", small)],
      facts({ "Boot order": main.boot_order?.map((name, index) => h("div", `${index + 1}. ${name}`)),
        Firmware: main.has_secure_boot ? "UEFI with Secure Boot" : main.firmware, TPM: main.tpm === "" ? "None" : main.tpm, Screen: main.screen === "" ? "None" : main.screen })),
    main.pci.length > 0 && card("PCI devices", wholeTable(page, "pci", {
      Device: by("vendor", (it) => [it.vendor, it.device, it.kind].filter(Boolean).join(" · ") || "Any"), "On the host": by("address", (it) => mono(it.address)),
    }, main.pci)),
  ],
};

/** Returns a function that makes the buttons of one row. */
const rowButtons = (vm, item, name) => (label, form, style = "small", done = undefined) =>
  vmButton(vm, label, form, { item, style, done, subject: `${name} of ${vm.name}`, label: `${label} ${name}` });

function disks(page, vm) {
  const kind = (it) => (it.is_cdrom ? "ISO" : it.is_persistent ? "Persistent" : it.image ? "Copy" : it.is_swap ? "Swap" : "Volatile");
  const columns = {
    Content: by("image", (it) => named(it.image ? link(`images/${it.image_id}`, it.image) : "Empty disk", it.datastore)),
    Device: by("target", (it) => mono(it.target)),
    Kind: (it) => [kind(it), it.format && !it.is_cdrom && muted(` · ${it.format}`), it.is_read_only && !it.is_cdrom && muted(" · read-only")],
    Size: by("size_mb", (it) => bytes(it.size_mb * MB)),
    Actions: (it, button = rowButtons(vm, it.id, it.target)) =>
      h("div.buttons", it.is_cdrom ? button("Eject", "iso-eject") : [
        !it.is_read_only && button("Resize", "disk-resize"),
        it.image && button("Save as image", "disk-save", "small", opens("images")),
        button("Detach", "disk-detach", "small.risky"),
      ]),
  };
  return vm.disks.length ? wholeTable(page, "disks", columns, vm.disks) : h("p.muted", "No disks.");
}

function nics(page, vm, firewall) {
  const kind = (it) => (it.parent ? `Alias of ${it.parent}` : it.is_pci ? "PCI" : it.name);
  const filters = (it) => !it.parent && !it.is_pci && firewall[it.id];
  const groups = (it) => filters(it) && [
    filters(it).groups.map((group) => h("div", link(`secgroups/${group.id}`, group.name))),
    !filters(it).groups.length && "None",
    h("small.note", words(filters(it).status)),
  ];
  const columns = {
    Network: by("network", (it) => named(it.network ? link(`networks/${it.network_id}`, it.network) : "Not chosen yet", kind(it))),
    Addresses: (it) => it.addresses.map((address) => h("div", mono(address))),
    MAC: by("mac", (it) => mono(it.mac)),
    "Security groups": groups,
    Actions: (it, button = rowButtons(vm, it.id, it.name || `NIC ${it.id}`)) => !it.is_pci && h("div.buttons",
      !it.parent && [button("Add group", "sg-attach"), button("Remove group", "sg-detach")], button("Detach", "nic-detach", "small.risky")),
  };
  return vm.nics.length ? wholeTable(page, "nics", columns, vm.nics) : h("p.muted", "No network interfaces.");
}
