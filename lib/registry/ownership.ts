// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { type FaultHook, withPrefix } from "../std/fault.ts";
import { isUuid } from "../model/uuid.ts";
import type { CustomField } from "../model/vm.ts";
import type { Tree } from "../posix/tree.ts";
import { FileMark } from "../storage/drivers/file_mark.ts";
import { Generations } from "./generations.ts";

/** The VM that may write to a disk. */
export interface DiskRecord {
  /** The path as in domain definitions. */
  readonly path: string;
  /** The VM's UUID, or {@link poolOwner}. */
  readonly vm: string;
  /** The UUID of the host that wrote the record. The VM may be on another host by now. */
  readonly host: string;
  /**
   * The change that assigned the disk to the VM. Undefined if the VM had the disk before there were records.
   */
  readonly change?: string | undefined;
  /** The id of the LUN's own record, while the disk is wiped. Then `change` is the id of the wipe. */
  readonly wipe?: string | undefined;
}

/** The host that may define a VM. */
export interface VmRecord {
  readonly vm: string;
  readonly host: string;
}

/** What scopes select a VM by, as of its last hand-over or its deletion. */
export interface VmOwner {
  readonly name: string;
  readonly custom: readonly CustomField[];
  readonly host: string;
  /** Whether it has ever changed hands. */
  readonly isHandedOver: boolean;
  /** The firewall groups that its NICs named, by their MAC addresses. */
  readonly firewalls?: Readonly<Record<string, readonly string[]>> | undefined;
}

/** The VM that last wrote to a disk, as it was then, and the DiskIdentity of that disk. */
export interface LastOwner {
  readonly path: string;
  readonly vm: string;
  readonly name: string;
  readonly custom: readonly CustomField[];
  readonly host: string;
  readonly identity: string;
  readonly born?: string | undefined;
  /** Recognises a file after its pool was copied to other storage. */
  readonly mark?: FileMark | undefined;
  readonly sizeMiB: number;
  /** The disk's ID in that VM. A stored record may lack this, `earlier` and `since`. */
  readonly id?: string | undefined;
  /** The UUIDs of the VMs that had the same file before. */
  readonly earlier?: readonly string[] | undefined;
  /**
   * Set if the disk has left that VM with `keep`: its name there, whether only `host` has its pool, and when
   * it left, in UTC milliseconds.
   */
  readonly kept?:
    | { readonly label: string; readonly isLocal: boolean; readonly since?: number | undefined }
    | undefined;
}

export type LastOwnerRecords = Generations<LastOwner>;
export type VmOwnerRecords = Generations<VmOwner>;
export type DiskRecords = Generations<DiskRecord>;
export type VmRecords = Generations<VmRecord>;

interface Place {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  readonly fault?: FaultHook | undefined;
}

const POOL_OWNER = "pool:";

/**
 * What the record of a LUN has in the place of a VM, if the LUN is a pool of volumes.
 */
export function poolOwner(pool: string): string {
  return POOL_OWNER + pool;
}

/** The name of the pool in a {@link poolOwner}. Undefined for a VM. */
export function owningPool(owner: string): string | undefined {
  return owner.startsWith(POOL_OWNER) ? owner.slice(POOL_OWNER.length) : undefined;
}

const Uuid = z.string().refine(isUuid);
const CustomFields = z.array(z.object({ name: z.string(), value: z.string() }));

/**
 * The owners of the disks below /vms/ds, by imageKey, and of block devices, by deviceKey. Fault points: those
 * of Generations, with the prefix `disks.`.
 */
export function diskRecords({ tree, fault }: Place): DiskRecords {
  return new Generations<DiskRecord>({
    tree,
    directory: ".virtxd/disks",
    schema: z.object({
      path: z.string(),
      vm: z.string().refine((vm) => isUuid(vm) || owningPool(vm) !== undefined),
      host: Uuid,
      change: Uuid.optional(),
      wipe: Uuid.optional(),
    }),
    called: "which VM has a disk",
    fault: withPrefix("disks", fault),
  });
}

/** The hosts of the VMs, by the VM's UUID. Fault points: those of Generations, with the prefix `vms.`. */
export function vmRecords({ tree, fault }: Place): VmRecords {
  return new Generations<VmRecord>({
    tree,
    directory: ".virtxd/vms",
    schema: z.object({ vm: Uuid, host: Uuid }),
    called: "which host has a VM",
    fault: withPrefix("vms", fault),
  });
}

/** The owners of VMs that may be deleted by now, by the VM's UUID. */
export function vmOwnerRecords(tree: Tree): VmOwnerRecords {
  return new Generations<VmOwner>({
    tree,
    directory: ".virtxd/vm-owners",
    schema: z.object({
      name: z.string(),
      custom: CustomFields,
      host: Uuid,
      isHandedOver: z.boolean(),
      firewalls: z.record(z.string(), z.array(z.string())).optional(),
    }),
    called: "the owner of a VM",
  });
}

/** The owners of detached disks. They are apart from {@link diskRecords}, where a value reserves the disk. */
export function lastOwnerRecords(tree: Tree): LastOwnerRecords {
  return new Generations<LastOwner>({
    tree,
    directory: ".virtxd/last-owners",
    schema: z.object({
      path: z.string(),
      vm: Uuid,
      name: z.string(),
      custom: CustomFields,
      host: Uuid,
      identity: z.string(),
      born: z.string().optional(),
      mark: FileMark.optional(),
      sizeMiB: z.number(),
      id: z.string().optional(),
      earlier: z.array(z.string()).optional(),
      kept: z.object({ label: z.string(), isLocal: z.boolean(), since: z.number().optional() }).optional(),
    }),
    called: "the last owner of a disk",
  });
}
