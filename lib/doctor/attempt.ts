// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../model/error.ts";
import type { Problems } from "../setup/problems.ts";
import { settlesWithin } from "../std/timeout.ts";

/** How long a check may take: dead storage, for example, never answers. */
const LIMIT_S = 60;

/** ENOTCONN, ESHUTDOWN and ESTALE on the shared storage: a dead FUSE, Ceph or NFS mount. */
const DEAD_MOUNT = /\(os error (107|108|116)\).*'\/vms\b/;

/** Runs a check. If it fails or hangs, that is a problem, and the other checks go on. */
export async function attempt<T>(
  problems: Problems,
  what: string,
  check: () => T | Promise<T>,
): Promise<T | undefined> {
  const limitS = Number(/^[1-9]\d{0,3}$/.exec(Deno.env.get("VIRTX_DOCTOR_TIMEOUT") ?? "")?.[0] ?? LIMIT_S);
  try {
    const running = Promise.resolve(check());
    if (await settlesWithin(1_000 * limitS, running)) return await running;
    problems.add({ what: `The checks of ${what} timed out after ${limitS} s` });
  } catch (error) {
    const why = errorMessage(error);
    problems.add({
      what: `Cannot check ${what}: ${why}`,
      ...DEAD_MOUNT.test(why) && { todo: "mount /vms again" },
    });
  }
  return undefined;
}
