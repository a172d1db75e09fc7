// SPDX-License-Identifier: GPL-2.0-or-later
/** A lab's files go with it, so the evidence of a QEMU that has died is saved first. */
import type { Lab } from "../../../scripts/lab/lab.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { print } from "../../../scripts/progress.ts";

export const CRASH_LOGS = `${ROOT}/.lab/crashes`;

/** libvirt writes that line when QEMU ends without having announced it. */
const COLLECT = `
  logs=$(grep -ls 'shutting down, reason=crashed' /var/log/libvirt/qemu/*.log) || exit 0
  tail -v -n 200 $logs /var/log/libvirt/libvirtd.log
  echo '==> the kernel <=='; dmesg --ctime | tail -n 200`;

/** Saves one file for each host on which a QEMU has died, and names it in the test's output. */
export async function keepCrashLogs(lab: Lab): Promise<void> {
  for (const host of lab.hosts) {
    // A host that the test has powered off has no logs to give.
    const collected = await host.run(["sh", "-c", COLLECT], { timeoutMs: 20_000 }).catch(() => undefined);
    if (!collected?.stdout) continue;
    const file = `${CRASH_LOGS}/${lab.name}-${host.name}.log`;
    await Deno.mkdir(CRASH_LOGS, { recursive: true });
    await Deno.writeTextFile(file, collected.stdout);
    const causes = collected.stdout.split("\n").filter((line) => /^qemu.*assert|qemu.*segfault/i.test(line));
    print(
      [`A QEMU has died on ${host.name}; its log and the kernel's are in ${file}`, ...causes, ""].join("\n"),
    );
  }
}
