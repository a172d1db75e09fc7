// SPDX-License-Identifier: GPL-2.0-or-later
import { diskRef, type DriverKind } from "../model/storage/disk_ref.ts";
import { VirtxError } from "../model/error.ts";
import { mention, type MessageLike, msg, safe } from "../model/message.ts";
import { isOwn, OWN_DIRECTORY } from "../model/paths.ts";
import { IF_OVERLAY } from "../model/storage/libvirt_snapshots.ts";

/** The format in which QEMU reads an image. The extension decides, never the content (on-disk-format.md). */
export type ImageFormat = "qcow2" | "raw";

const FORMATS: Readonly<Record<string, ImageFormat>> = { qcow2: "qcow2", raw: "raw", iso: "raw" };

const FILES = "/vms/ds/";

/** NAME_MAX of Linux file systems, in bytes. */
const NAME_LIMIT = 255;

/** The location of an image file below /vms/ds. */
export interface ImageLocation {
  readonly kind: "file";
  /** The name below /vms/ds: `web/os.qcow2`. */
  readonly name: string;
  /** The directory in that name: `web`, or empty. */
  readonly directory: string;
  readonly format: ImageFormat;
  /** qcow2, raw or iso. */
  readonly extension: string;
}

/** The location of a disk, on one of the kinds of storage. */
export type DiskLocation = ImageLocation | { readonly kind: Exclude<DriverKind, "file"> };

/**
 * Parses a disk's path in a definition.
 * @throws VirtxError invalid, with the reason
 */
export function locateDisk(path: string): DiskLocation {
  const { kind, medium } = diskRef(path);
  if (kind === "foreign" || medium !== "network" && !isNormalised(path)) {
    throw refusal(msg`the path is not absolute and normalised`);
  }
  if (kind === "hostFile") throw refusal(msg`it is neither below ${safe(FILES)} nor below /dev/`);
  if (kind !== "file") return { kind };
  const name = path.slice(FILES.length);
  if (name.startsWith("ci/")) throw refusal(msg`${safe(FILES)}ci is kept for cloud-init seeds`);
  if (isOwn(path)) throw refusal(msg`directories called ${safe(OWN_DIRECTORY)} are kept for virtxd itself`);
  const extension = /[^/]\.([a-z0-9]+)$/.exec(name)?.[1] ?? "";
  const format = FORMATS[extension];
  if (format === undefined) throw refusal(msg`its extension is not qcow2, raw or iso; ${safe(IF_OVERLAY)}`);
  return { kind: "file", name, directory: splitName(name).directory, format, extension };
}

/**
 * Parses the path of a disk that has to be an image file.
 * @throws VirtxError invalid, with the reason
 */
export function locateImage(path: string): ImageLocation {
  const location = locateDisk(path);
  if (location.kind === "file") return location;
  throw refusal(msg`it is a block device, not an image file`);
}

/**
 * The name below /vms/ds of any path there, including temporary ones.
 * @throws VirtxError invalid
 */
export function nameBelowRoot(path: string): string {
  if (!isNormalised(path) || !path.startsWith(FILES)) {
    throw refusal(msg`"${mention.path(path)}" is not below ${safe(FILES)}`);
  }
  return path.slice(FILES.length);
}

/** Splits a name below /vms/ds into its directory (empty for /vms/ds itself) and the rest. */
export function splitName(name: string): { directory: string; base: string } {
  const slash = name.lastIndexOf("/");
  return { directory: name.slice(0, Math.max(slash, 0)), base: name.slice(slash + 1) };
}

/** The path in a definition of a name below /vms/ds. */
export function pathOf(name: string): string {
  return FILES + name;
}

function isNormalised(path: string): boolean {
  // deno-lint-ignore no-control-regex -- control characters are what is looked for
  if (!path.startsWith("/") || /[\x00-\x1f\x7f]/.test(path)) return false;
  return path.slice(1).split("/").every((part) =>
    part !== "" && part !== "." && part !== ".." && new TextEncoder().encode(part).length <= NAME_LIMIT
  );
}

function refusal(reason: MessageLike): VirtxError {
  return new VirtxError("invalid", reason);
}
