// SPDX-License-Identifier: GPL-2.0-or-later
import { IMAGES_ROOT } from "../model/paths.ts";
import { inNetworkPool } from "../model/storage/disk_ref.ts";

/** The path that a user means by the name of a pool: "fast" and "/vms/ds/fast/" are /vms/ds/fast. */
export function poolPath(name: string): string {
  return (name.startsWith("/") || inNetworkPool(name) ? name : `${IMAGES_ROOT}/${name}`).replace(
    /(?<=.)\/+$/,
    "",
  );
}
