// The apps of all marketplaces, and one app.

import { h } from "../dom.js";
import { MB, bytes, date } from "../format.js";
import { by, card, facts, heading, state } from "../widgets.js";
import { buttonFor, factsCard, go, listPage, nameColumn, trouble } from "./common.js";

const TYPES = { IMAGE: "Image", VMTEMPLATE: "VM template", SERVICE_TEMPLATE: "Service" };
const typeOf = (it) => TYPES[it.type] ?? "Unknown";
const sizeOf = (it) => it.size_mb > 0 && bytes(it.size_mb * MB);

export const apps = listPage("apps", {
  title: "Marketplace",
  noun: "apps",
  search: "Search name, ID or marketplace",
  columns: () => ({
    Name: nameColumn("apps"), State: by("group", state), Type: by("type", typeOf), Version: by("version"), Marketplace: by("market"), Size: by("size_mb", sizeOf),
  }),
  advice: ["No marketplace offers you any. Administrators turn on the public one with ", h("code", "onemarket enable 0"), "."],
});

export const app = {
  views: ({ id }) => ({ main: { view: "app", id } }),

  render: (page, { main }) => main && [
    heading(main.name, { parent: ["apps", "Marketplace"], beside: state(main) },
      buttonFor(main)("Import app", "app-import", { style: "primary", done: (answer) => go(answer.page || "images") })),
    trouble("bad", "This app has a problem", main.error),
    factsCard(facts({
      ID: main.id, Marketplace: main.market, Publisher: main.publisher || main.owner, Type: typeOf(main), Version: main.version, Size: sizeOf(main),
      Format: main.format, Architecture: main.architecture, Published: main.created > 0 && date(main.created), Tags: main.tags,
    })),
    main.description && card("Description", h("p.text.prose", main.description)),
  ],
};
