// SPDX-License-Identifier: GPL-2.0-or-later
import { isBelow } from "../../../model/paths.ts";
import { pathProblem } from "../../../model/rules.ts";

export const LIBVIRT_IMAGES = "/var/lib/libvirt/images";

/** A directory of a host, and the pool as which it is mounted. */
export interface AdoptedDirectory {
  readonly directory: string;
  readonly pool: string;
}

const SYSTEM =
  /^\/((boot|dev|etc|proc|run|sys|tmp|usr|var\/tmp|vms)(\/|$)|(root|home(\/[^/]+)?|var(\/lib(\/libvirt)?)?)$)/;

export function directoryProblem(directory: string): string | undefined {
  if (SYSTEM.test(directory)) return "must not be a system, temporary or home directory, or in /vms";
  // Unit files give these a meaning.
  return /[%\\"']|\s$/.test(directory)
    ? "must not have quotes, % or \\, or end in a space"
    : pathProblem(directory);
}

/** The path of a file below `to`. Undefined if it is not below `from`. */
export function rebased(file: string, from: string, to: string): string | undefined {
  return isBelow(file, from) ? to + file.slice(from.length) : undefined;
}
