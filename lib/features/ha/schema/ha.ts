// SPDX-License-Identifier: GPL-2.0-or-later
import {
  FREEZE_MAX_S,
  GRACE_MAX_S,
  GRACE_S,
  HA_CLASSES,
  HA_NUMBER_MAX,
  type HaPolicyChange,
  type HaStatus,
  type HaVmState,
} from "../../../model/cluster/ha.ts";
import { HA_HOST_STATES, HA_VM_STATES } from "../model/status.ts";
import { MessageFieldsSchema } from "../../../wire/message_fields.ts";
import { flag, int16, int32, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";

const POLICY = {
  class: z.enum(HA_CLASSES).openapi({
    description:
      "anywhere (default): any host that can take the VM restarts it; home: only its own host does",
  }),
  priority: int16("If capacity is short, a higher priority wins. Default 0", HA_NUMBER_MAX),
  order: int16(
    "Of VMs that are restarted together, those with a lower number go first. Default 0",
    HA_NUMBER_MAX,
  ),
  maxrestarts: int16("How often in a row a guest that crashes is restarted. Default 3", HA_NUMBER_MAX),
  maxhostlosses: int16(
    "Failover stops after this many consecutive hosts have died under the VM. Default 2",
    HA_NUMBER_MAX,
    1,
  ),
  nowatchdog: flag(
    "Accept hosts without a watchdog. If sanlock is killed there, the VM can run twice",
  ),
};

export const HaPolicyChangeSchema = z.strictObject(POLICY).partial().openapi("HaPolicyChange", {
  description: "A field that is missing keeps its value, or gets its default",
});

const STATE = {
  uuid: Uuid,
  name: text("Its name"),
  since: timestamp("When the queried host first saw this state"),
  why: text("The reason. Empty if all is healthy"),
  why_fields: MessageFieldsSchema,
  next: text("What happens next. Empty if nothing does"),
  next_fields: MessageFieldsSchema,
  nextin: int32("In how many seconds that happens, if it is known").optional(),
};

export const HaHostSchema = z.object({
  ...STATE,
  state: text(`${HA_HOST_STATES.join(", ")}. Later versions may add some`),
}).openapi("HaHost", { description: "A host as high availability judges it" });

export const HaVmSchema = z.object({
  ...STATE,
  state: text(`${HA_VM_STATES.join(", ")}. Later versions may add some`),
  host: Uuid.openapi({ description: "The host that is responsible for it" }),
  desired: z.enum(["running", "stopped"]),
  policy: z.object(POLICY).openapi("HaPolicy"),
  restarted: z.object({
    at: timestamp("When"),
    why: text("What had happened, and what proved it"),
  }).optional().openapi({ description: "Its last restart" }),
}).openapi("HaVm", { description: "A VM with high availability" });

export const HaFreezeSchema = z.object({
  since: timestamp("Its start"),
  until: timestamp("Its end"),
  by: text("Who has ordered it"),
  reason: text("In their words"),
}).openapi("HaFreeze", { description: "No VM is restarted during this time" });

const HaFailoverSchema = z.object({
  seconds: int32("From the failure of a host until QEMU runs its first VM on another host"),
  why: text("What bounds that time"),
  hosts: z.array(Uuid).openapi({ description: "The active hosts to which it applies" }),
}).openapi("HaFailover", { description: "A predicted failover time. It assumes that fence devices respond" });

export const HaStatusSchema = z.object({
  freeze: HaFreezeSchema.optional(),
  noleases: text("Why the queried host has no leases, without which its VMs cannot be protected").optional(),
  objection: text("Why the queried host cannot judge the others, and restarts nothing").optional(),
  deadafter: int32("How many seconds after the last renewal of its leases a host is dead").optional(),
  failover: z.array(HaFailoverSchema).optional().openapi({
    description: "Slowest first. Missing if it is unknown, or no VM can fail over",
  }),
  hosts: z.array(HaHostSchema).openapi({ description: "By name. Empty while no VM has high availability" }),
  vms: z.array(HaVmSchema).openapi({ description: "By name" }),
}).openapi("HaStatus");

export const HaFreezeOptionsSchema = z.strictObject({
  seconds: int32("How long it lasts", FREEZE_MAX_S, 1),
  reason: z.string().max(200).default("").openapi({ description: "What it is for" }),
}).openapi("HaFreezeOptions");

export const HaEvictOptionsSchema = z.strictObject({
  seconds: int32("How long a guest has to shut down, before it is powered off", GRACE_MAX_S).default(GRACE_S),
}).openapi("HaEvictOptions");

export const HaEvictionSchema = z.object({
  items: z.array(z.object({
    uuid: Uuid,
    name: text("Its name"),
    refusal: text("Why its guest runs on. Empty if the host was asked to shut it down"),
  })).openapi({ description: "The host's VMs that have high availability and should run, by name" }),
}).openapi("HaEviction");

export function toPolicyChange(body: z.output<typeof HaPolicyChangeSchema>): HaPolicyChange {
  const { maxrestarts, maxhostlosses, nowatchdog, ...same } = body;
  return { ...same, maxRestarts: maxrestarts, maxHostLosses: maxhostlosses, acceptsNoWatchdog: nowatchdog };
}

/** A policy's ETag and audit entries are made from {@link toPolicyJson}. */
export const HA_POLICIES = { name: "ha-policies", called: "the high availability policy" } as const;

export function toPolicyJson(policy: HaVmState["policy"]): z.input<typeof HaVmSchema>["policy"] {
  const { priority, order, maxRestarts: maxrestarts, maxHostLosses: maxhostlosses } = policy;
  const nowatchdog = policy.acceptsNoWatchdog;
  return { class: policy.class, priority, order, maxrestarts, maxhostlosses, nowatchdog };
}

function toHaVmJson({ policy, ...state }: HaVmState): z.input<typeof HaVmSchema> {
  return { ...state, policy: toPolicyJson(policy) };
}

export function toHaStatusJson({ hosts, vms, ...rest }: HaStatus): z.input<typeof HaStatusSchema> {
  return { ...rest, hosts: [...hosts], vms: vms.map(toHaVmJson) };
}
