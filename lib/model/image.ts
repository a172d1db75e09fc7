// SPDX-License-Identifier: GPL-2.0-or-later
import { LABEL, LABEL_RULE } from "./placement_rules.ts";

/** A disk image from which VMs are made. It never changes, and no VM depends on it. */
export interface Image {
  readonly name: string;
  /** The size that a guest sees, and the space that it takes on the storage, in MiB. */
  readonly size: number;
  readonly physical: number;
  /** UTC milliseconds. */
  readonly added: number;
  /** The URL or the path that it came from, without credentials and query. Empty if unknown. */
  readonly origin: string;
}

/** The request for a new image. */
export interface ImageAddOptions {
  readonly name: string;
  /** An http or https URL, or a file below /vms/ds. */
  readonly from: string;
  /** `sha256:` or `sha512:`, and the digest of the download in hexadecimal. Empty for a file. */
  readonly checksum: string;
}

/** The custom field by which a VM names the image that it was made from. */
export const IMAGE_FIELD = "virtx.image";

/** The problem with the name of an image, or undefined. */
export function imageNameProblem(name: string): string | undefined {
  return LABEL.test(name) ? undefined : LABEL_RULE;
}

/** The algorithm and the digest in a checksum, or undefined if it is none. The length tells the algorithm. */
export function parseChecksum(text: string): { algorithm: "sha256" | "sha512"; digest: string } | undefined {
  const [, short, long] =
    /^(?:sha256:)?([0-9a-f]{64})$|^(?:sha512:)?([0-9a-f]{128})$/.exec(text.toLowerCase()) ?? [];
  if (short !== undefined) return { algorithm: "sha256", digest: short };
  return long === undefined ? undefined : { algorithm: "sha512", digest: long };
}
