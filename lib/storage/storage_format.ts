// SPDX-License-Identifier: GPL-2.0-or-later
import { STORAGE_FORMAT } from "../model/cluster/versions.ts";

/**
 * A file on the storage with the lowest format that a host must be able to write, a whole number. No version
 * writes the file yet; without it, the format is 1. A version that writes something that earlier ones would
 * not respect will raise the format as soon as all hosts support it.
 */
export const FORMAT_FILE = ".virtxd/format";

const NUMBER = /^\s*([1-9]\d{0,8})\s*$/;

/**
 * Why this version must not write to the storage, and what to do. The text follows the path of the file.
 * @param content of the file, or undefined if there is none
 * @param host the name of this host
 * @returns undefined if it may write
 */
export function formatFlaw(content: Uint8Array | undefined, host: string): string | undefined {
  if (content === undefined) return undefined;
  const [, digits] = NUMBER.exec(new TextDecoder().decode(content)) ?? [];
  if (digits === undefined) {
    return `has no format number in it, so that host ${host} cannot determine whether it may change ` +
      `anything: write ${STORAGE_FORMAT} into it, unless a later version of virtxd has raised it`;
  }
  const format = Number(digits);
  if (format <= STORAGE_FORMAT) return undefined;
  return `says format ${format}, and the virtxd of host ${host} writes ${STORAGE_FORMAT}: install a later version there`;
}
