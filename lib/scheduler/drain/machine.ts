// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../model/error.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import type { DrainsOptions } from "./drains.ts";

const SYSTEMCTL = "/usr/bin/systemctl";
const ANSWER_MS = 60_000;

/**
 * Reboots this machine through systemd, which stops all services in their order.
 * @param markPath a file that is gone after the next boot
 */
export function thisMachine(markPath: string): DrainsOptions["machine"] {
  return {
    markBoot: () => Deno.writeTextFile(markPath, ""),
    hasRebooted: async () => await readIfAny(markPath) === undefined,
    async reboot() {
      const signal = AbortSignal.timeout(ANSWER_MS);
      let output: Deno.CommandOutput;
      try {
        output = await new Deno.Command(SYSTEMCTL, { args: ["reboot"], stdin: "null", cwd: "/", signal })
          .output();
      } catch (cause) {
        throw new VirtxError("refused", errorMessage(cause), { cause });
      }
      // The reboot itself may end systemctl.
      if (output.success || (output.signal !== null && !signal.aborted)) return;
      throw new VirtxError(
        "refused",
        `systemctl reboot: ${new TextDecoder().decode(output.stderr).trim() || "no answer"}`,
      );
    },
  };
}
