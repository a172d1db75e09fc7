// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../../model/error.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import { runTool, type Tool } from "../../posix/run_tool.ts";
import type { DrainsOptions } from "./drains.ts";

const SYSTEMCTL: Tool = { path: "/usr/bin/systemctl", from: "systemd", timeoutMs: 60_000 };

/**
 * Reboots this machine through systemd, which stops all services in their order.
 * @param markPath a file that is gone after the next boot
 */
export function thisMachine(markPath: string): DrainsOptions["machine"] {
  return {
    markBoot: () => Deno.writeTextFile(markPath, ""),
    hasRebooted: async () => await readIfAny(markPath) === undefined,
    async reboot() {
      const { code, signal, stderr } = await runTool(SYSTEMCTL, ["reboot"]).catch((cause) => {
        throw new VirtxError("refused", errorMessage(cause), { cause });
      });
      // The reboot itself may end systemctl.
      if (code === 0 || signal !== null) return;
      throw new VirtxError("refused", `systemctl reboot: ${stderr || "no answer"}`);
    },
  };
}
