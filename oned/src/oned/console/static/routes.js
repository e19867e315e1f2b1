// The pages by path, and the navigation.

import { activity, vmActivity } from "./pages/activity.js";
import { app, apps } from "./pages/apps.js";
import { availability } from "./pages/availability.js";
import { backupCoverage, backupJob, backupJobs, backups } from "./pages/backups.js";
import { cost } from "./pages/cost.js";
import { create } from "./pages/create.js";
import { datastore, datastores } from "./pages/datastores.js";
import { host, hosts } from "./pages/hosts.js";
import { image, images } from "./pages/images.js";
import { manual, runbook } from "./pages/manual.js";
import { network, networks } from "./pages/networks.js";
import { operations } from "./pages/operations.js";
import { overview } from "./pages/overview.js";
import { quotas } from "./pages/quotas.js";
import { screen } from "./pages/screen.js";
import { secgroup, secgroups } from "./pages/secgroups.js";
import { template, templates } from "./pages/templates.js";
import { account, group, groups, user, users } from "./pages/users.js";
import { vm } from "./pages/vm.js";
import { vmHardware } from "./pages/vm_hardware.js";
import { vmBackups, vmSchedule, vmSnapshots } from "./pages/vm_history.js";
import { vms } from "./pages/vms.js";
import { zone } from "./pages/zone.js";

/**
 * ":" stands for an ID. A page has `views(page)`, the queries that it follows, `render(page, data)`,
 * and perhaps `drawn(page, data)` and `leave(page)`. If the view that it calls `main` fails, the
 * error is shown in its place. `views` may be called before `page.account` is known.
 */
export const PAGES = {
  overview, activity, "vms/:/activity": vmActivity,
  vms, "vms/new": create, "vms/:": vm, "vms/:/screen": screen,
  "vms/:/hardware": vmHardware, "vms/:/snapshots": vmSnapshots, "vms/:/backups": vmBackups, "vms/:/schedule": vmSchedule,
  templates, "templates/:": template,
  operations,
  images, "images/:": image,
  backups, "backups/vms": backupCoverage, backupjobs: backupJobs, "backupjobs/:": backupJob,
  apps, "apps/:": app,
  datastores, "datastores/:": datastore,
  networks, "networks/:": network,
  secgroups, "secgroups/:": secgroup,
  quotas, cost, account,
  zone, runbook, manual,
  hosts, "hosts/:": host, availability,
  users, "users/:": user,
  groups, "groups/:": group,
};

/** Each entry has a label, and perhaps the property of the account without which it is hidden. */
export const SECTIONS = {
  Cloud: { overview: ["Overview"], activity: ["Activity"] },
  Compute: { vms: ["VMs"], templates: ["Templates"], operations: ["Operations"] },
  Storage: { images: ["Images"], backups: ["Backups"], apps: ["Marketplace"], datastores: ["Datastores"] },
  Networking: { networks: ["Networks"], secgroups: ["Security groups"] },
  Usage: { quotas: ["Quotas"], cost: ["Cost"] },
  Administration: { zone: ["Zone", "sees_zone"], hosts: ["Hosts", "sees_hosts"], availability: ["High availability", "is_admin"], users: ["Users", "sees_users"], groups: ["Groups", "sees_users"] },
};
