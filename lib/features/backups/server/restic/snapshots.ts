// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { BACKUP_NAME } from "../../../../model/storage/backup.ts";
import { inOrder } from "../../../../model/storage/backup_order.ts";
import { VirtxError } from "../../../../model/error.ts";
import { retainedBackups } from "../../../../model/storage/backup_retention.ts";
import type { Keep } from "../../../../model/storage/retention.ts";
import { isUuid } from "../../../../model/uuid.ts";
import { type MessageLike, msg } from "../../../../model/message.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { OFFSITE_STATES, offsiteState } from "../../model/offsite_state.ts";
import { type Restic, ResticError, unreadable } from "./restic.ts";

const TAG = "virtxd";
/** Snapshot IDs in one command line. */
const FORGET_MAX = 5_000;

const ListSchema = z.array(z.unknown()).nullable();
const EntrySchema = z.object({ id: z.hex(), paths: z.array(z.string()), tags: z.array(z.string()) });

/** The tags of a backup's snapshot. They are enough to list it, so a new cluster needs no catalogue. */
const LabelSchema = z.object({
  vm: z.string().refine(isUuid),
  vmname: z.string(),
  name: z.string().regex(BACKUP_NAME),
  job: z.string().default(""),
  taken: z.coerce.number().int().min(0).max(8e15),
  /** MiB, with its chain. */
  size: z.coerce.number().int().min(0),
  /** The cluster and the host that wrote it. Older versions leave them out. */
  cluster: z.string().default(""),
  host: z.string().default(""),
  /** The `taken` of earlier backups with later names, joined by dots. */
  follows: z.string().default(""),
  /** As at its upload. Older versions leave it out, and a later version's value must not hide the backup. */
  state: z.enum(OFFSITE_STATES).optional().catch(undefined),
  /** The paths of the disks and files that it lacks, as JSON. Versions up to 0.6 leave it out. */
  lacks: z.string().transform((text) => parseIfJson(text)).pipe(z.array(z.string()).readonly()).optional()
    .catch(undefined),
});
type Label = z.infer<typeof LabelSchema>;

/** A backup in a repository. */
export interface BackupSnapshot extends Label {
  readonly snapshot: string;
  readonly paths: readonly string[];
}

export interface Snapshots {
  /** The oldest first. */
  readonly backups: readonly BackupSnapshot[];
  /** Incomplete snapshots, and the marks of those that are gone. */
  readonly waste: readonly Pick<BackupSnapshot, "snapshot" | "vm" | "cluster">[];
}

/** restic's arguments for a label, or for a mark that declares another snapshot incomplete. */
export function tagsOf(
  label: Label | { readonly vm: string; readonly cluster: string; readonly incomplete: string },
): readonly string[] {
  const pairs = Object.entries(label).filter(([, value]) => value !== "" && value !== undefined).map((
    [key, value],
  ) => [key, Array.isArray(value) ? JSON.stringify(value) : `${value}`]);
  // With these, restic's own "latest" and "forget --group-by host" do what one expects.
  const origin = "taken" in label
    ? ["--host", label.vm, "--time", new Date(label.taken).toISOString().slice(0, 19).replace("T", " ")]
    : ["--host", TAG];
  return [...origin, "--tag", `${TAG},${String(new URLSearchParams(pairs)).replaceAll("&", ",")}`];
}

/** virtxd's snapshots of one VM or of all, whichever cluster wrote them. Others are ignored. */
export async function listSnapshots(restic: Pick<Restic, "read">, vm?: string): Promise<Snapshots> {
  const answer = await restic.read("snapshots", "--tag", vm ? `${TAG},vm=${vm}` : TAG);
  const { success, data } = ListSchema.safeParse(parseIfJson(answer));
  // An odd entry is neither listed nor pruned. If all are odd, the repository must not pass for empty.
  const entries = (data ?? []).flatMap((entry) => EntrySchema.safeParse(entry).data ?? []);
  if (!success || entries.length === 0 && data?.length) {
    throw await unreadable("the list of snapshots", answer);
  }
  const all = entries
    .map((one) => ({ ...one, tags: Object.fromEntries(new URLSearchParams(one.tags.join("&"))) }));
  const waste = new Set(
    all.flatMap(({ id, tags: { incomplete } }) =>
      incomplete ? all.find((one) => one.id.startsWith(incomplete))?.id ?? id : []
    ),
  );
  const backups = all.flatMap(({ id, paths, tags }) => {
    const label = LabelSchema.safeParse(tags).data;
    return label && !waste.has(id) ? { ...label, snapshot: id, paths } : [];
  });
  const names = new Map(backups.map(({ vm, taken, name }) => [`${vm} ${taken}`, name]));
  const followed = ({ vm, follows }: Label): string[] | undefined =>
    follows ? follows.split(".").flatMap((taken) => names.get(`${vm} ${taken}`) ?? []) : undefined;
  return {
    backups: inOrder(backups, followed),
    waste: all.filter(({ id }) => waste.has(id))
      .map(({ id, tags: { vm = "", cluster = "" } }) => ({ snapshot: id, vm, cluster })),
  };
}

/**
 * Deletes snapshots, and confirms it: restic 0.17 and 0.18 exit with 0 if the server refuses.
 * @param vm if they all belong to it
 */
export async function forgetSnapshots(
  restic: Pick<Restic, "run" | "read">,
  ids: readonly string[],
  vm?: string,
): Promise<void> {
  if (ids.length === 0) return;
  for (let at = 0; at < ids.length; at += FORGET_MAX) {
    await restic.run(["forget", ...ids.slice(at, at + FORGET_MAX)]).catch((error) => {
      throw error instanceof ResticError && error.why === "denied" ? refusedDeletion(error.detail) : error;
    });
  }
  const { backups, waste } = await listSnapshots(restic, vm);
  const wanted = new Set(ids);
  const left = [...backups, ...waste].filter(({ snapshot }) => wanted.has(snapshot));
  if (left.length > 0) throw refusedDeletion(msg`${left.length} of ${ids.length} snapshots are still there`);
}

function refusedDeletion(why: MessageLike): VirtxError {
  const todo = msg`if it is append-only, run [virtx backup target set --append-only]`;
  return new VirtxError("storage", msg`the server refuses the deletion: ${why}; ${todo}`);
}

/**
 * The IDs that a policy drops. It counts for each VM and job, and a backup that was uploaded twice once.
 */
export function expiredSnapshots(
  backups: readonly BackupSnapshot[],
  keep: Keep,
  timezone: string,
): readonly string[] {
  return [...Map.groupBy(backups, ({ vm, job }) => `${vm} ${job}`).values()].flatMap((group) => {
    const distinct = [...new Map(group.map((one) => [`${one.name} ${one.taken}`, one])).values()];
    const judged = distinct.map((one) => ({ id: one.snapshot, taken: one.taken, state: offsiteState(one) }));
    const kept = new Set(retainedBackups(judged, keep, timezone).values().map(({ id }) => id));
    return group.map(({ snapshot }) => snapshot).filter((id) => !kept.has(id));
  });
}
