// SPDX-License-Identifier: GPL-2.0-or-later
import { restoredFrom } from "../../model/storage/backup.ts";
import type { VmCreateOptions } from "../../model/vm.ts";

/** What a valid request does, in the style of operationWord, if its operation's name would mislead. */
export function actionOf(operation: string | undefined, body: unknown): string | undefined {
  const { force, now, wipe }: Readonly<Record<string, unknown>> = Object(body);
  switch (operation) {
    case "VmShutdown":
      return force ? "force-off" : undefined;
    case "VmRestart":
      return force ? "force-restart" : undefined;
    case "VmDelete":
      return now || wipe ? "delete-permanently" : undefined;
    case "VmCreate": {
      const { clone_of, vmdef } = body as VmCreateOptions;
      return clone_of ? "clone" : restoredFrom(vmdef) && "restore";
    }
  }
}
