// SPDX-License-Identifier: GPL-2.0-or-later
import { MAPPING_NAME, MAPPING_NAME_RULE } from "../../../model/cluster/mapping.ts";
import { CUSTOM_FIELDS_MAX } from "../../../model/limits.ts";
import { IMPORT_ALLOWANCES } from "../../../model/import_allowances.ts";
import { isTransferPath } from "../../../model/storage/ova.ts";
import { flag, int32, int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import {
  canonicalSource,
  isSsh,
  isVsphere,
  SHUTDOWN_TIMEOUT_S,
  START_DELAY_MAX_S,
  START_ORDER_MAX,
  tagProblem,
  VMS_MAX,
} from "../model/plan.ts";

const Source = text(
  "https://HOST of a vCenter or ESXi, ssh://HOST of a Proxmox node, or a directory below /vms/ds",
)
  .overwrite((source) => canonicalSource(source) ?? source)
  .refine(
    canonicalSource,
    "must be https://HOST or ssh://HOST without a login, or a directory below /vms/ds",
  );

export const ServerUrl = Source.refine(
  (url) => isVsphere(url) || isSsh(url),
  "must be https://HOST or ssh://HOST",
);

export const LoginSchema = z.strictObject({
  url: ServerUrl,
  user: text("Such as mover@vsphere.local").min(1).max(256).regex(/^\P{Cc}*$/u, "must be one line"),
  password: text("For vSphere. It is never returned").min(1).max(1_024).regex(
    /^\P{Cc}*$/u,
    "must be one line",
  ).optional(),
  key: text("For Proxmox: a private SSH key without a passphrase. It is never returned").max(16_384)
    .optional(),
  fingerprint: text(
    "The SHA-256 of its certificate or host key. Without it, the refusal names the one that it shows",
  )
    .regex(
      /^(?:[0-9A-Fa-f]{2}:?){32}$|^SHA256:[A-Za-z0-9+/]{43}$/,
      "must be a SHA-256 in hexadecimal digits, or as ssh-keygen -l prints it",
    ).optional(),
}).openapi("ImportLogin");
export type LoginRequest = z.DataOf<typeof LoginSchema>;
/** The login to a vCenter or ESXi. */
export type Login = Omit<LoginRequest, "password" | "key"> & { readonly password: string };

const Pool = text("The pool for the disks").min(1).optional();

const Datastores = z.record(
  z.string(),
  z.strictObject({
    mount: text("Where the hosts have mounted it").overwrite((path) => path.replace(/\/+$/, ""))
      .refine(isTransferPath, "must be below /vms/ds").optional(),
    pool: Pool,
  }).openapi("ImportDatastore"),
);
export type Datastores = z.DataOf<typeof Datastores>;

/** A survey proposes these for each VM. */
const VM_SETTINGS = {
  start: flag("Default: true, unless it is off in vSphere").optional(),
  autostart: flag("Start it when its host boots").optional(),
  start_order: int32("VMs with a lower number start earlier then", START_ORDER_MAX).optional(),
  start_delay: int32("Seconds that later VMs wait for it", START_DELAY_MAX_S).optional(),
  deletion_protection: flag("As in a VM's definition").optional(),
  tags: z.array(
    text("NAME or NAME=VALUE").refine(
      (tag) => tagProblem(tag) === undefined,
      "must be NAME or NAME=VALUE, and not begin with virtx.",
    ),
  ).max(CUSTOM_FIELDS_MAX).optional(),
};

/** These make no sense as defaults. */
const OWN_SETTINGS = {
  template: flag("Make it a template instead of a VM").optional(),
  mappings: z.array(text("A resource mapping").regex(MAPPING_NAME, MAPPING_NAME_RULE)).optional(),
};

const SETTINGS = {
  ...VM_SETTINGS,
  host: text("The name or UUID of its host; default: the best one").optional(),
  pool: Pool,
  cpu_model: text("Default: host-model").optional(),
  cpu_pin: text("As in a VM's definition; empty: none. Default: the original's").optional(),
  cpu_quota: int32("As in a VM's definition; 0: none. Default: the original's", 409_600).optional(),
  cpu_shares: int32("As in a VM's definition; 0: none. Default: the original's", 10_000).optional(),
  live: flag("Start on the mounted files, and copy underneath; default: where possible").optional(),
  bandwidth: int32("The limit of that copy, in MiB/s", 1_000_000, 1).optional(),
  keep_nic_names: flag("As in VmImportOva").optional(),
  shutdown_timeout: int32(`Seconds; default: ${SHUTDOWN_TIMEOUT_S}`, 86_400, 1).optional(),
  power_off: flag("Power the original off if it does not shut down").optional(),
  ignore_locks: flag("As in VmImportOva").optional(),
  allow: z.array(z.enum(IMPORT_ALLOWANCES)).optional().openapi({ description: "As in VmImportOva" }),
  ignore_space: flag("Import it although its pool may run full").optional(),
};

const IDENTITY = {
  id: text("The original's instance UUID in vSphere, its VMID over SSH, or its file in the directory").min(1)
    .max(1_024),
  uuid: text("The SMBIOS UUID in that file, since another VM can get its name").max(36).optional(),
  name: text("Its name here").min(1).max(256),
};

const EntrySchema = z.strictObject({
  ...IDENTITY,
  skip: flag("Leave it out").optional(),
  ...SETTINGS,
  ...OWN_SETTINGS,
})
  .openapi("ImportEntry");
export type Entry = z.DataOf<typeof EntrySchema>;

export const PlanSchema = z.strictObject({
  source: Source,
  networks: z.record(z.string(), text("As the flag --net, or none")).default({}),
  datastores: Datastores.default({}),
  defaults: z.strictObject(SETTINGS).openapi("ImportDefaults").optional(),
  vms: z.array(EntrySchema).max(VMS_MAX).openapi({ description: "In the order in which they move" }),
}).openapi("ImportPlan");
export type Plan = z.DataOf<typeof PlanSchema>;

export const SurveyOptionsSchema = z.strictObject({ source: Source, datastores: Datastores.default({}) })
  .openapi("ImportSurveyOptions");

const FINDINGS = {
  obstacles: z.array(text("What prevents its import")),
  warnings: z.array(text("What may surprise")),
};

export const SurveySchema = z.object({
  source: text("As a plan names it"),
  datastores: z.array(
    z.object({ name: z.string(), mount: text("Where it is mounted here, or empty") }).openapi("ImportMount"),
  ),
  vms: z.array(
    z.object({
      ...IDENTITY,
      running: flag("For a directory: whether it seems to run"),
      cpus: int32("Virtual CPUs"),
      memory: int32("MiB"),
      size: int64("The capacity of its disks, in MiB"),
      used: int64("What they occupy, if that is known").optional(),
      networks: z.array(z.string()),
      datastores: z.array(z.string()),
      ...FINDINGS,
      settings: z.object({ ...VM_SETTINGS, ...OWN_SETTINGS }).openapi("ImportProposedSettings").optional(),
    }).openapi("ImportCandidate"),
  ),
  warnings: z.array(text("What else the source has, and no plan can import")).optional(),
}).openapi("ImportSurvey");

export const VerdictSchema = z.object({
  items: z.array(
    z.object({
      id: IDENTITY.id,
      name: IDENTITY.name,
      method: z.enum(["live", "copy", "download", "continue", "none"]),
      ...FINDINGS,
    }).openapi("ImportCheck"),
  ),
}).openapi("ImportPlanVerdict");

export const RecordSchema = z.object({
  uuid: Uuid,
  source: text("As in its plan"),
  id: IDENTITY.id,
  name: IDENTITY.name,
  step: z.enum(["stopping", "copying", "starting", "imported", "reverting", "reverted"]),
  host: text("The UUID of the host that runs the import"),
  vm: text("The UUID of the new VM, or empty"),
  detail: text("Why it has failed, or a warning"),
  changed: timestamp("When it last changed"),
}).openapi("ImportRecord");
