// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_REBALANCING, type WhatIf } from "../../model/cluster/capacity.ts";
import { MEMORY_MAX_MIB, VCPUS_MAX } from "../../model/limits.ts";
import { LABEL, LABEL_RULE } from "../../model/placement_rules.ts";
import { isUnicastAddress } from "../../std/ip.ts";
import { flag, int16, int32, list, text, timestamp, Uuid } from "../../wire/fields.ts";
import { MigrationVerdictSchema } from "../../wire/migrations.ts";
import * as z from "../../wire/zod.ts";
import { OVERCOMMIT_MAX } from "../../model/cluster/memory_budget.ts";

const Label = z.string().regex(LABEL, LABEL_RULE);
const Load = z.number().openapi({ description: "The highest load of a host: 0 to 1, or more" });

export const RankingSchema = z.object({ items: z.array(MigrationVerdictSchema) }).openapi("Ranking", {
  description: "Whether each host can have a VM, the best host first",
});

export const HostSettingsChangeSchema = z.strictObject({
  tags: z.array(Label).max(64).optional().openapi({
    description: "Replaces all tags. If missing, they stay",
  }),
  failuredomain: z.union([Label, z.literal("")]).optional().openapi({
    type: "string",
    pattern: `^$|${LABEL.source}`,
    description: "Hosts that may fail together have the same one; empty for none. If missing, it stays",
  }),
  migrationaddress: text("Its IP address for incoming live migrations; empty for none. If missing, it stays")
    .refine((text) => text === "" || isUnicastAddress(text), "must be an IP address that other hosts reach")
    .optional(),
  memoryreserve: int32(
    "MiB kept free beyond what the host uses; null for the default, 1 %. If missing, it stays",
  )
    .nullish(),
  memoryovercommit: z.number().min(1).max(OVERCOMMIT_MAX).nullish().openapi({
    description: "The ratio of guest memory to real memory; null for the default, 1. If missing, it stays. " +
      "A host with this or a reserve also refuses starts that do not fit",
  }),
}).openapi("HostSettingsChange");

export const HostSettingsListSchema = z.object({
  items: z.array(z.object({
    host: Uuid,
    tags: z.array(z.string()),
    failuredomain: text("Empty for none"),
    migrationaddress: text("Missing if migrations use its cluster address").optional(),
    memoryreserve: int32("MiB. Missing for the default").optional(),
    memoryovercommit: z.number().optional().openapi({ description: "Missing for the default" }),
    maintenance: z.object({
      purpose: text("What it is for"),
      by: text("Who has begun it"),
      since: timestamp("When"),
    }).optional().openapi({ description: "Set while the host takes no VMs" }),
    cordon: z.object({
      reason: text("The administrator's note, or empty"),
      by: text("Who cordoned it"),
      since: timestamp("When"),
    }).optional().openapi({ description: "Set while the host is closed to new VMs" }),
  })),
}).openapi("HostSettingsList");

export const WhatIfSchema = z.strictObject({
  lose: list(Uuid, 1_000, "Hosts that are lost"),
  loseany: int16("How many other hosts are lost, whichever is worst", 16).default(0),
  add: list(
    z.strictObject({
      count: int16("How many", 5_000, 1),
      vcpus: int16("Virtual CPUs of each", VCPUS_MAX, 1),
      memory: int32("MiB of each", MEMORY_MAX_MIB, 1),
    }),
    8,
    "VMs that are added",
  ),
}).openapi("WhatIf") satisfies z.ZodType<WhatIf>;

export const CapacityPlanSchema = z.object({
  fits: flag("Whether all VMs find a host in every case that was tried"),
  lost: z.array(text("The name of a host that is lost in the worst case")),
  vms: int32("How many VMs need a host then"),
  unplaced: int32("How many of them find none"),
  homeless: z.array(z.object({
    uuid: text("Empty for a VM that is added"),
    name: text("The name of the VM"),
    memory: int32("MiB"),
    reason: text("The reasons of the hosts"),
  })).openapi({ description: "The largest VMs without a host" }),
  load: Load,
  cases: int32("How many combinations of lost hosts were tried"),
  failing: int32("In how many a VM finds no host"),
  exhaustive: flag("Whether those were all combinations, or only those of the largest hosts"),
  unchecked: z.array(text("The name of a host that could not be asked for its networks and storage")),
}).openapi("CapacityPlan");

export const RebalancingLimitsSchema = z.strictObject({
  moves: int16("Maximum number of migrations", 1_000, 1).default(DEFAULT_REBALANCING.moves),
  gain: z.number().min(0).max(1).default(DEFAULT_REBALANCING.gain).openapi({
    description: "By how much the load of a host must fall to be worth a migration",
  }),
}).openapi("RebalancingLimits");

export const RebalancingSchema = z.object({
  moves: z.array(z.object({
    vm: Uuid,
    name: text("The name of the VM"),
    source: Uuid,
    target: Uuid,
    live: flag("Whether the VM runs"),
    sent: int32("The cost: MiB of memory to be sent"),
    gain: text("The gain, in words"),
  })).openapi({ description: "Migrations, in the order in which they fit" }),
  before: Load,
  after: Load,
}).openapi("Rebalancing");

const Machines = z.array(text("The newest machine type of a chipset"));

export const ClusterCpuSchema = z.object({
  model: text("The best CPU model that all hosts have; empty if there is none"),
  removed: z.array(text("A feature of the model that some host lacks")),
  extra: z.array(text("A feature that all hosts have beyond the model")),
  machines: Machines,
  hosts: z.array(z.object({ name: text("Its name"), model: text("Its host-model"), machines: Machines })),
  skipped: z.array(text("A host with openSUSE/virtx, or another architecture or accelerator")),
}).openapi("ClusterCpu");
