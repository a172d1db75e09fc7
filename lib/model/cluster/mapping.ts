// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mapping } from "../api.gen.ts";
import { isBelow } from "../paths.ts";
import { pathProblem } from "../rules.ts";
import { isUuid } from "../uuid.ts";
import { byName } from "../../std/by_name.ts";

export const MAPPING_KINDS = ["pci", "usb", "mdev", "directory"] as const;

/** A mapping as its host tells it. */
export interface MappingInfo extends Mapping {
  /** What was there when it was made: vendor and product, or the inode of a directory. */
  readonly identity: string;
  /** Why no VM can start with it now. Missing if one can. */
  readonly problem?: string | undefined;
}

/** It becomes a part of an alias in libvirt, and the tag by which a guest mounts a directory. */
export const MAPPING_NAME = /^[a-z0-9][a-z0-9_-]{0,31}$/;
export const MAPPING_NAME_RULE = 'must be 1 to 32 lower-case letters, digits, "_" or "-"';

/**
 * Root in a guest is root in the directory. So it must not have files of the host itself. Nor may it be on
 * the shared storage, where others could put a symbolic link in its place.
 */
const DIRECTORY_ROOTS = ["/srv", "/mnt", "/media"];

/** The problem with the form of a source, or undefined. */
export function sourceProblem({ kind, source }: Omit<Mapping, "name">): string | undefined {
  const unless = (holds: boolean, rule: string) => holds ? undefined : rule;
  switch (kind) {
    case "pci":
      return unless(
        /^[0-9a-f]{4}(:[0-9a-f]{2}){2}\.[0-7]$/.test(source),
        "must be like 0000:03:00.0 (lspci -D)",
      );
    case "usb":
      return unless(
        /^\d{1,3}-\d{1,3}(\.\d{1,3}){0,6}$/.test(source),
        "must be a port, like 1-4.2 (lsusb -t)",
      );
    case "mdev":
      return unless(isUuid(source), "must be the UUID of a mediated device (mdevctl list)");
    case "directory":
      return pathProblem(source) ?? unless(
        DIRECTORY_ROOTS.some((root) => isBelow(source, root)),
        `must be below ${DIRECTORY_ROOTS.join(" or ")}`,
      );
  }
}

/** What the ETag of a host's mappings covers. Their problems come and go without an edit. */
export function storedMappings(mappings: readonly MappingInfo[]): readonly MappingInfo[] {
  return mappings.map(({ name, kind, source, identity }) => ({ name, kind, source, identity })).sort(byName);
}
