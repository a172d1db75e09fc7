// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../model/enums.ts";
import {
  HOST_VMS_MAX,
  INT16_MAX,
  INT32_MAX,
  TOLD_FIELDS_MAX,
  TOLD_TEXT_MAX,
  VLAN_MAX,
} from "../model/limits.ts";
import { isUuid } from "../model/uuid.ts";
import type { VmInfo } from "../model/vm.ts";
import { parse } from "./check.ts";
import { int64, text, timestamp, Uuid } from "./fields.ts";
import { HostReportSchema } from "./host_report.ts";
import { HostSchema } from "./hosts.ts";
import * as z from "./zod.ts";

/**
 * Messages by which hosts repair their inventories over HTTP, since gossip can be lost. Each host is the
 * origin of its own record and of its VMs.
 */

/** The most origins in one request. */
const WANTS_MAX = 5_000;

export const DIGEST = /^[0-9a-f]{16}$/;
export const DIGEST_RULE = "must be 16 hexadecimal digits";

const Digest = text("16 hexadecimal digits").refine((digits) => DIGEST.test(digits), DIGEST_RULE)
  .openapi({ pattern: DIGEST.source });

/** See {@link Stamp}. */
const stamp = {
  epoch: timestamp("When the host's current incarnation began")
    .refine((epoch) => epoch > 0, "must be at least 1"),
  seq: int64("The number of changes in this incarnation"),
  digest: Digest.openapi({ description: "Of all its VMs" }),
};

const VectorEntrySchema = z.object({
  uuid: Uuid,
  ...stamp,
  count: int64("How many VMs it has"),
  doubted: z.boolean().optional().openapi({
    description: "Set if the host was unreachable, so that the state may be outdated",
  }),
});

export const VectorSchema = z.object({
  uuid: Uuid.openapi({ description: "The queried host" }),
  /** Vectors with equal digests are equal. */
  digest: Digest.openapi({ description: "Of all entries" }),
  origins: z.array(VectorEntrySchema),
}).openapi("Vector", { description: "The versions of all hosts' states that a host knows" });

/** The version of an origin that a host knows. */
export type VectorEntry = z.DataOf<typeof VectorEntrySchema>;
/** The versions of all origins that a host knows. */
export type Vector = z.DataOf<typeof VectorSchema>;

const WantSchema = z.object({
  uuid: Uuid,
  /** The version that the sender knows. It only needs the changes since then. */
  since: z.object({ epoch: z.int().min(1), seq: z.int().min(0) }).optional().openapi({
    description: "The version that the sender knows, if any",
  }),
});

export const WantsSchema = z.array(WantSchema).max(WANTS_MAX);

/** A request for the state of an origin. */
export type Want = z.DataOf<typeof WantSchema>;

/** A line of the answer, for the documentation. {@link StateSchema} is complete. */
export const StateLineSchema = z.looseObject({ uuid: Uuid, ...stamp }).openapi("OriginState", {
  description: "A host and its VMs, or their changes after `base`",
});

/** In UTF-16 units. Requests may contain a quarter of it. */
const CUSTOM_VALUE_TOLD_MAX = 4096;

/** Simpler than {@link Uuid}, since answers can have very many. */
const VmUuid = z.string().refine(isUuid, "must be a UUID");
const Int = z.int().nonnegative();

const VmInfoSchema = z.object({
  uuid: VmUuid,
  name: z.string().max(TOLD_TEXT_MAX),
  host: VmUuid,
  runstate: z.literal(Object.values(Runstate)),
  vlanid: Int.max(VLAN_MAX),
  custom: z.array(
    z.object({ name: z.string().max(TOLD_TEXT_MAX), value: z.string().max(CUSTOM_VALUE_TOLD_MAX) }),
  ).max(TOLD_FIELDS_MAX),
  vcpus: Int.max(INT16_MAX),
  memory: Int.max(INT32_MAX).optional(),
  managedsave: z.boolean().optional(),
  ts: Int,
}) satisfies z.ZodType<VmInfo>;

const StateSchema = z.object({
  uuid: Uuid,
  ...stamp,
  /** Undefined if it is not known yet. */
  host: HostSchema.optional(),
  /** Undefined if the origin sends none, or the answering host does not know it. */
  report: HostReportSchema,
  /**
   * If set, `vms` and `gone` are only the changes after this `seq` of the same epoch. Otherwise `vms` is
   * complete.
   */
  base: Int.optional(),
  /** The VMs as the origin describes them. */
  vms: z.array(VmInfoSchema).max(HOST_VMS_MAX),
  /** The UUIDs of VMs that the origin no longer has. */
  gone: z.array(VmUuid).max(HOST_VMS_MAX).default([]),
});

/** The state of an origin at one version. */
export type OriginState = z.DataOf<typeof StateSchema>;

const StatesSchema = z.array(StateSchema.refine(
  (state) =>
    (state.host?.uuid ?? state.uuid) === state.uuid && state.vms.every((vm) => vm.host === state.uuid),
  "must be of one origin only",
));

/** @throws VirtxError invalid, as does the next */
export function parseVector(value: unknown): Vector {
  return parse(VectorSchema, value, "the vector");
}

export function parseStates(value: unknown): readonly OriginState[] {
  return parse(StatesSchema, value, "the states")
    .map((state) => ({ ...state, host: state.host, base: state.base }));
}
