// SPDX-License-Identifier: GPL-2.0-or-later
import { OWN_DIRECTORY, SHARED_ROOT } from "../../model/paths.ts";
import type { Anomaly } from "../../model/storage/backup_anomaly.ts";
import type { Manifest } from "./backup_manifest.ts";
import { nameBelowRoot } from "../location.ts";

export const MANIFEST = "backup.json";
export const MANIFEST_MAX_BYTES = 1 << 20;
export const TESTED = "drill.json";
/** Markers that verification leaves: `<file>.damaged`, and the time of its last run. */
export const DAMAGED = ".damaged";
export const VERIFIED = "verified";
/** `offsite.<repository ID>` marks a backup that an off-site target has. */
export const UPLOADED = "offsite.";
/**
 * Marks a backup that came from a target, so that its `offsite.` marker does not prove who uploaded it. Its
 * text names the writer, unless that is this cluster.
 */
export const FETCHED = "fetched";
/** Marks a backup that retention has dropped. It is not listed, and its files stay until they are folded. */
export const EXPIRED = "expired";
/** Marks a backup that neither retention nor a user may delete. */
export const PROTECTED = "protected";
/** A user's note on a backup, in UTF-8. */
export const NOTE = "note";
/** `disk<n>.qcow2.suspect` marks an image whose chain was found to differ from its disk. */
export const SUSPECT = ".suspect";

/** In a vault: an administrator has accepted the backup's anomaly. */
export const ACCEPTED = "accepted";

/** Where a backup is, or will be. */
export interface BackupPlace {
  readonly pool: string;
  readonly vm: string;
  readonly name: string;
}

/** A complete backup. */
export interface StoredBackup extends BackupPlace {
  readonly manifest: Manifest;
  /** The names of the files that are known to be damaged. */
  readonly damaged: readonly string[];
  /** The IDs of the repositories to which it was uploaded. */
  readonly uploaded?: readonly string[];
  /** See {@link EXPIRED}. */
  readonly isExpired?: boolean;
  /** The names of its files when it was read. */
  readonly files?: readonly string[] | undefined;
}

/** A file of a backup, by name and by real path. */
export interface BackupFile {
  readonly backup: StoredBackup;
  readonly name: string;
  readonly file: string;
  /** In a chain: why it may hold wrong data, or be the wrong base for the file before it. */
  readonly doubt?: string | undefined;
}

/** The directory with all backups of a pool, below /vms/ds. */
export function rootIn(pool: string): string {
  return `${pool === SHARED_ROOT ? "" : `${nameBelowRoot(pool)}/`}${OWN_DIRECTORY}/backups`;
}

export function stageOf(pool: string, vm: string, index: number): string {
  return `${rootIn(pool)}/${vm}-${index}.stage`;
}

export function directoryOf({ pool, vm, name }: BackupPlace): string {
  return `${rootIn(pool)}/${vm}/${name}`;
}

export function diskFile(index: number): string {
  return `disk${index}.qcow2`;
}

/** The name of a merged image until it has replaced {@link diskFile}. */
export function foldedFile(index: number): string {
  return `disk${index}.folded`;
}

/** How the header of an increment names the image with this path. */
export function backingNameOf(file: string): string {
  return `../${file.split("/").slice(-2).join("/").replace(/\.folded$/, ".qcow2")}`;
}

/** The anomaly of a pulled backup, unless it is accepted. */
export function anomalyOf({ manifest, files }: StoredBackup): Anomaly | undefined {
  return files?.includes(ACCEPTED) ? undefined : manifest.pulled?.anomaly;
}
