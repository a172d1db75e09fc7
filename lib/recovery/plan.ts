// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../model/error.ts";
import { HA_CLASSES } from "../model/cluster/ha.ts";
import { isUuid } from "../model/uuid.ts";
import { AtomicDirectory } from "../posix/atomic_directory.ts";
import type { Tree } from "../posix/tree.ts";
import { parseIfJson } from "../std/json.ts";

const FORMAT = 1;
const DIRECTORY = ".virtxd", NAME = "recovery.json";
const LIMIT_BYTES = 16 << 20;

const Uuid = z.string().refine(isUuid);

const LostVm = z.object({
  uuid: Uuid,
  name: z.string(),
  /** The name of its old host. */
  host: z.string(),
  /** Whether it held its lease, was listed as running, or should have run by high availability. */
  ran: z.boolean(),
  /** Its policy of high availability, if it had that. */
  policy: z.object({
    class: z.enum(HA_CLASSES),
    priority: z.int(),
    order: z.int(),
    maxRestarts: z.int(),
    maxHostLosses: z.int(),
    acceptsNoWatchdog: z.boolean(),
  }).optional(),
});
export type LostVm = Readonly<z.output<typeof LostVm>>;

const Plan = z.object({
  format: z.literal(FORMAT),
  /** The host that recovers. */
  host: Uuid,
  /** Whether the authority of the old cluster is lost. */
  isForeign: z.boolean(),
  /** Whether the storage is ready for a new cluster. From then on other new hosts may use it. */
  isPrepared: z.boolean(),
  /** The hosts of the site that is lost. */
  hosts: z.array(z.object({ uuid: Uuid, name: z.string() })),
  /** The VMs that wait for `virtxd recover --start`. */
  vms: z.array(LostVm),
});

/**
 * A recovery that is under way (on-disk-format.md). It keeps what ran, because the recovery removes the
 * leases and records that tell it. So each step can be repeated.
 */
export type RecoveryPlan = Readonly<Omit<z.output<typeof Plan>, "format">>;

/** Undefined if no recovery is under way. @throws VirtxError storage */
export async function readPlan(tree: Tree): Promise<RecoveryPlan | undefined> {
  const bytes = await directoryIn(tree).read(NAME, LIMIT_BYTES);
  if (bytes === undefined) return undefined;
  const { data } = Plan.safeParse(parseIfJson(bytes));
  if (data !== undefined) return data;
  const path = tree.at(`${DIRECTORY}/${NAME}`);
  throw new VirtxError("storage", `${path} is damaged, or of a later version; remove it to begin again`);
}

/** @param plan undefined ends the recovery */
export async function writePlan(tree: Tree, plan: RecoveryPlan | undefined): Promise<void> {
  if (plan === undefined) return void await directoryIn(tree).remove(NAME);
  const text = JSON.stringify({ format: FORMAT, ...plan }) + "\n";
  await directoryIn(tree).write(NAME, () => new TextEncoder().encode(text));
}

function directoryIn(tree: Tree): AtomicDirectory {
  return new AtomicDirectory({ tree, directory: DIRECTORY });
}
