// SPDX-License-Identifier: GPL-2.0-or-later
import { BACKUP_JOB } from "../../features/backups/cli/apply.ts";
import type { Kind } from "./kind.ts";
import { FIREWALL, NETWORK } from "../../features/networks/cli/apply.ts";
import { clusterObject, namedObject } from "./objects.ts";
import { PRESET } from "./presets.ts";
import { IMAGE, POOL } from "./storage.ts";
import { openVms } from "./vms.ts";

/** What files can declare. Each kind may depend on those before it. */
export const KINDS: readonly Kind[] = [
  namedObject("pool", POOL),
  namedObject("image", IMAGE),
  clusterObject("network", "/networks", NETWORK),
  clusterObject("firewall", "/firewalls", FIREWALL),
  clusterObject("preset", "/defaults/presets", PRESET),
  { name: "vm", open: openVms },
  clusterObject("backup-job", "/backup-jobs", BACKUP_JOB),
];
