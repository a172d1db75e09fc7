// SPDX-License-Identifier: GPL-2.0-or-later
import { BMC_PASSWORD, BMC_USER, RedfishBmc } from "../../tests/support/bmc.ts";
import { print } from "../progress.ts";
import type { Cast } from "./chapters.ts";
import { PATIENCE_MS } from "./demo_lab.ts";

/**
 * Gives virt2 a simulated BMC, so that its failover need not wait for the lease. The demo also works without:
 * this machine's firewall may keep the lab from reaching it.
 */
export async function addFenceDevice({ lab, two, three }: Cast): Promise<RedfishBmc> {
  const bmc = await RedfishBmc.start([{
    uuid: two.host.record.uuid,
    isOn: () => two.host.isUp(),
    turn: (to) => to === "off" ? two.host.crash() : lab.boot(two.host),
  }], { hostname: two.host.address.replace(/\d+$/, "1") });
  const command = `virtx host fence set virt2 ${bmc.address} --user ${BMC_USER}`;
  print("\n  The demo simulates a BMC for virt2, as a server has an iDRAC or iLO.\n");
  print(`\n  ${three.host.name}# ${command} --fingerprint ${bmc.fingerprint.slice(0, 11)}…\n`);
  const { code, stdout, stderr } = await three.host.run(
    [...command.split(" "), "--fingerprint", bmc.fingerprint],
    { stdin: BMC_PASSWORD, timeoutMs: PATIENCE_MS },
  );
  print(
    code === 0 ? `  ${stdout}` : `  ${stderr}  Without it, the failover waits for virt2's lease to expire.\n`,
  );
  return bmc;
}

/** For a lab that outlives the demo, and so its BMC. It fails harmlessly if there is no device. */
export async function removeFenceDevice({ three }: Cast): Promise<void> {
  await three.host.run(["virtx", "host", "fence", "delete", "virt2"], { timeoutMs: PATIENCE_MS });
}
