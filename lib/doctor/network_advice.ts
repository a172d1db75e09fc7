// SPDX-License-Identifier: GPL-2.0-or-later
import { missingPackages } from "../network/tools.ts";
import { installCommand } from "../posix/distribution.ts";
import type { Problem } from "../setup/problems.ts";

/** Names the packages for managed networks that this host lacks. */
export async function networkAdvice(): Promise<readonly Problem[]> {
  const missing = await missingPackages(), what = "Managed networks cannot be used on this host";
  return missing.length > 0 ? [{ what, todo: installCommand(missing) }] : [];
}
