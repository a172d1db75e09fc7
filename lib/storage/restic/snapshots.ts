// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { BACKUP_NAME } from "../../model/storage/backup.ts";
import { VirtxError } from "../../model/error.ts";
import { type Keep, retained } from "../../model/storage/retention.ts";
import { isUuid } from "../../model/uuid.ts";
import { byName } from "../../std/by_name.ts";
import { parseIfJson } from "../../std/json.ts";
import type { Restic } from "./restic.ts";

const TAG = "virtxd";

const ListSchema = z.array(
  z.object({ id: z.hex(), paths: z.array(z.string()), tags: z.array(z.string()) }),
).nullable();

/** The tags of a backup's snapshot. They are enough to list it, so a new cluster needs no catalogue. */
const LabelSchema = z.object({
  vm: z.string().refine(isUuid),
  vmname: z.string(),
  name: z.string().regex(BACKUP_NAME),
  job: z.string().default(""),
  taken: z.coerce.number().int().min(0).max(8e15),
  /** MiB, with its chain. */
  size: z.coerce.number().int().min(0),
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
  /** The IDs of incomplete snapshots, and of the marks of those that are gone. */
  readonly waste: readonly string[];
}

/** restic's arguments for a label, or for a mark that declares another snapshot incomplete. */
export function tagsOf(
  label: Label | { readonly vm: string; readonly incomplete: string },
): readonly string[] {
  const pairs = Object.entries(label).filter(([, value]) => value !== "").map((
    [key, value],
  ) => [key, `${value}`]);
  // With these, restic's own "latest" and "forget --group-by host" do what one expects.
  const origin = "taken" in label
    ? ["--host", label.vm, "--time", new Date(label.taken).toISOString().slice(0, 19).replace("T", " ")]
    : ["--host", TAG];
  return [...origin, "--tag", `${TAG},${String(new URLSearchParams(pairs)).replaceAll("&", ",")}`];
}

/** Our snapshots of one VM or of all. Others in the repository are ignored. */
export async function listSnapshots(restic: Pick<Restic, "read">, vm?: string): Promise<Snapshots> {
  const { success, data } = ListSchema.safeParse(
    parseIfJson(await restic.read("snapshots", "--tag", vm ? `${TAG},vm=${vm}` : TAG)),
  );
  if (!success) throw new VirtxError("storage", "restic's list of snapshots is not understood");
  const all = (data ?? [])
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
  return { backups: backups.sort(byName), waste: [...waste] };
}

/** The IDs that a policy drops. It counts for each VM and job, and a backup that was uploaded twice once. */
export function expiredSnapshots(
  backups: readonly BackupSnapshot[],
  keep: Keep,
  timezone: string,
): readonly string[] {
  return [...Map.groupBy(backups, ({ vm, job }) => `${vm} ${job}`).values()].flatMap((group) => {
    const kept = retained([...new Map(group.map((one) => [one.name, one])).values()], keep, timezone);
    return group.filter((one) => !kept.has(one)).map(({ snapshot }) => snapshot);
  });
}
