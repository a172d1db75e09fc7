// SPDX-License-Identifier: GPL-2.0-or-later
import { NetType } from "../model/enums.ts";
import { isIscsiName } from "../model/storage/iscsi.ts";
import { NEED_MAX, NEEDS_MAX } from "../model/definition/needs.ts";
import { isUuid } from "../model/uuid.ts";
import type { MigrationVerdict } from "../model/vm.ts";
import { MessageFieldsSchema } from "./message_fields.ts";
import { isUnicastAddress } from "../std/ip.ts";
import { parse } from "./check.ts";
import { flag, text, Uuid, UUID_RULE } from "./fields.ts";
import { ManagedNicSchema } from "./nics.ts";
import * as z from "./zod.ts";
import { PART_MAX, PARTS_MAX } from "../domain_xml/checks/hardware_needs.ts";

/** Messages between the two hosts of a migration. */

/** Where a host passes on the start that it owes a VM which has migrated. */
export const OWED_START_PATH = "/cluster/migrations/{uuid}/start";

/** The longest list that is accepted from another host. */
const ITEMS_MAX = 1_000;

const Count = z.int().nonnegative();

const TargetCheckSchema = z.object({
  vm: z.string().refine(isUuid, UUID_RULE),
  /** Its name in libvirt. */
  name: z.string().max(4_096).optional(),
  live: z.boolean(),
  arch: z.string(),
  domainType: z.string(),
  /** The machine type with its version: pc-i440fx-7.2. Empty if it has none. */
  machine: z.string(),
  /** The path of QEMU, or empty for the target's default. */
  emulator: z.string(),
  /** The version of QEMU at the source, in libvirt's encoding. */
  qemuVersion: Count,
  uefi: z.boolean(),
  vcpus: Count,
  memoryMiB: Count,
  hugepages: z.boolean(),
  /** See Demand in placement/facts.ts. */
  isDormant: z.boolean().optional(),
  ignoresMemory: z.boolean().optional(),
  /** What a running guest uses now. */
  residentMiB: Count.optional(),
  /** A `<cpu>` element that the target's processor must satisfy, or empty if the guest runs on any. */
  cpu: z.string().max(256 * 1024),
  disks: z.array(z.object({
    path: z.string(),
    /** Identifies the file or device on every host. */
    identity: z.string(),
    /** When the file was created. */
    born: z.string().optional(),
    /** The virtual size. */
    sizeMiB: Count,
  })).max(ITEMS_MAX),
  /** Files that are copied along, and so are not among the disks. They come with COPIES_NEED. */
  copies: z.array(z.object({ path: z.string(), neededMiB: Count })).max(ITEMS_MAX).optional(),
  /** The parts of its hardware needs (model/definition/host_offer.ts). */
  parts: z.array(z.string().max(PART_MAX)).max(PARTS_MAX).readonly().optional(),
  /** Hosts of 0.7.0 send it beside `parts`, which has all of it. */
  devices: z.array(z.object({ kind: z.string().max(100), type: z.string().max(100) })).max(ITEMS_MAX)
    .optional(),
  /**
   * What the target's libvirt must have by itself: secrets, network filters and storage pools.
   */
  objects: z.array(z.object({ kind: z.string().max(100), name: z.string().max(4_096) })).max(ITEMS_MAX)
    .optional(),
  nets: z.array(z.object({ name: z.string(), nettype: z.literal(Object.values(NetType)) })).max(ITEMS_MAX),
  /** The NICs of a guest on managed networks. They come with a need for each network. */
  nics: z.array(ManagedNicSchema).max(ITEMS_MAX).optional(),
  /** Whether it is guarded by leases. */
  leases: z.literal(true).optional(),
  /** The files of a guest that has no leases only because their locks work on the source. */
  lockedFiles: z.array(z.string()).max(ITEMS_MAX).readonly().optional(),
  /** See model/definition/needs.ts. */
  needs: z.array(z.string().max(NEED_MAX)).max(NEEDS_MAX).optional(),
  /** The platform needs of its definition that no other field tells. */
  platform: z.array(z.string().max(NEED_MAX)).max(NEEDS_MAX).optional(),
  /** The source's libvirt, and what its definition uses. See domain_xml/host/unknown_settings.ts. */
  libvirt: z.object({ version: Count, settings: z.array(z.string().max(NEED_MAX)).max(4_096).readonly() })
    .optional(),
  /** The version of the TPM whose state a cold migration takes from the shared storage. */
  tpm: z.enum(["2.0", "1.2"]).optional(),
  /**
   * Set if this host is chosen and the migration follows. The host then keeps memory for the VM.
   */
  follows: z.literal(true).optional(),
  /** Set if the migration may switch to post-copy. */
  postCopy: z.literal(true).optional(),
  /** Set if memory is sent by TLS. See vm/migration/rekeying.ts. */
  tls: z.object({
    /** Whether the guest's QEMU survives new keys. */
    rekeys: z.boolean(),
    /** All of the guest's memory, whatever its pages are. */
    memoryMiB: Count,
  }).optional(),
  /** The id of the storage with its disks, if there is one and it is known. */
  storage: z.string().refine(isUuid, UUID_RULE).optional(),
});

/** What a host must know of a VM to decide whether it can take it. */
export type TargetCheck = z.DataOf<typeof TargetCheckSchema>;

/** What the target does with the files into which local disks are copied. */
export const COPY_STEPS = ["create", "keep", "remove"] as const;
export type CopyStep = (typeof COPY_STEPS)[number];

/** Whether a host can take a VM, and what prevents it. */
export const MigrationVerdictSchema = z.object({
  host: Uuid,
  name: text("Name of the host"),
  fits: flag("Whether the VM can go there"),
  obstacles: z.array(z.object({
    code: text("The type of obstacle"),
    message: text("What prevents it"),
    message_fields: MessageFieldsSchema,
    soft: z.literal(true).optional().openapi({
      description: "The VM can go there, but another host would be better",
    }),
  })).refine(({ length }) => length <= ITEMS_MAX, "are too many")
    .openapi({ description: "Everything that prevents it. If the VM fits, only what is soft" }),
  load: z.number().openapi({ description: "The load of the host with the VM: 0 to 1, or more" }),
  penalty: Count.optional().openapi({
    description: "How much the soft placement rules of the VM speak against the host. Missing for 0",
  }),
  leases: z.literal(true).optional().openapi({
    description: "The VM has leases, and the host has checked for them",
  }),
  equipped: z.literal(true).optional().openapi({
    description: "The VM has pinned CPUs, mappings or the like, and the host has checked for them",
  }),
  address: text("The migration address of the host, if it has one").refine(
    isUnicastAddress,
    "must be an IP address",
  ).optional(),
  registered: z.literal(true).optional().openapi({
    description: "The host can write to the fenced LUNs of the VM",
  }),
  rekeys: z.literal(true).optional().openapi({
    description: "The host's GnuTLS can renew the keys of a migration without crashing QEMU",
  }),
  initiator: z.string().refine(isIscsiName, "must be an iSCSI name").optional().openapi({
    description: "The name with which the host logs in to the iSCSI disks of the VM, if it has any",
  }),
}).openapi("MigrationVerdict") satisfies z.ZodType<MigrationVerdict>;

export const DomainStatusSchema = z.object({
  /**
   * `incoming` is a domain that waits for its memory; libvirt removes it if the migration fails. `halved` is
   * a domain after a broken post-copy migration: part of its memory is at the other host.
   */
  presence: z.enum(["absent", "off", "incoming", "running", "paused", "outgoing", "halved"]),
  persistent: flag("Whether the domain is persistent"),
  migrating: flag("Whether libvirt is migrating the VM"),
  provisional: z.literal(true).optional().openapi({
    description: "Its local disks are copies that nobody has accepted yet, so no guest has run with them",
  }),
}).openapi("DomainStatus", { description: "The state of a VM in a host's libvirt" });

/** The state of a VM in a host's libvirt. */
export type DomainStatus = z.DataOf<typeof DomainStatusSchema>;

/** @throws VirtxError invalid, as do the next two */
export function parseTargetCheck(value: unknown): TargetCheck {
  return parse(TargetCheckSchema, value, "a migration check");
}

export function parseVerdict(value: unknown): MigrationVerdict {
  return parse(MigrationVerdictSchema, value, "a verdict on a migration");
}

export function parseDomainStatus(value: unknown): DomainStatus {
  return parse(DomainStatusSchema, value, "the state of a domain");
}
