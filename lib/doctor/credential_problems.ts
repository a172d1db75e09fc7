// SPDX-License-Identifier: GPL-2.0-or-later
import { wasRemoved } from "../access/removal.ts";
import type { Credentials } from "../pki/credentials.ts";
import type { Tree } from "../posix/tree.ts";
import type { HostPlan } from "../setup/examination.ts";
import type { Problem } from "../setup/problems.ts";
import { dayOf } from "../std/clock.ts";

/** How a host gets a new certificate. */
export const NEW_CERTIFICATE = "run virtx host invite on another host, then run the printed command here";

/**
 * Why the other hosts refuse the certificate of this one.
 * @param storage the shared storage
 * @param now UTC milliseconds
 */
export async function credentialProblems(
  credentials: Credentials,
  { uuid }: Pick<HostPlan, "uuid">,
  storage: Tree,
  now: number,
): Promise<readonly Problem[]> {
  const { host, validFrom, validUntil } = credentials;
  if (host !== uuid) {
    const what = `The certificate in /var/lib/virtxd/pki is that of host ${host}, but this is ${uuid}`;
    return [{ what, todo: NEW_CERTIFICATE }];
  }
  if (now < validFrom) {
    const what = `The certificate of this host is valid only from ${dayOf(validFrom)}: is the clock right?`;
    return [{ what, todo: "timedatectl set-ntp true" }];
  }
  if (now >= validUntil) {
    return [{
      what: `The certificate of this host expired on ${dayOf(validUntil)}`,
      todo: `start virtxd, which renews it. If this host was removed, ${NEW_CERTIFICATE}`,
    }];
  }
  if (await wasRemoved(storage, credentials)) {
    return [{ what: "This host was removed from its cluster", todo: NEW_CERTIFICATE }];
  }
  return [];
}
