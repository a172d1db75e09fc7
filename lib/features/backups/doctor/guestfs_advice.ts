// SPDX-License-Identifier: GPL-2.0-or-later
import { installCommand } from "../../../posix/distribution.ts";
import type { Problem } from "../../../setup/problems.ts";
import { GUESTFISH } from "../../../storage/guestfish.ts";

/** Names the package that file-level restores need, if this host lacks it. */
export function guestfsAdvice(): Promise<readonly Problem[]> {
  const what = "This host cannot read single files from backups";
  return Deno.stat(GUESTFISH).then(() => [], () => [{ what, todo: installCommand(["guestfish"]) }]);
}
