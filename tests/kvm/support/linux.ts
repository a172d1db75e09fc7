// SPDX-License-Identifier: GPL-2.0-or-later
import { guestImage } from "../../../scripts/guest/image.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { silentProgress } from "../../../scripts/progress.ts";
import { COUNTING_USER_DATA, CountingGuest } from "../../stock/support/counting_guest.ts";
import type { StockHost } from "../../stock/support/stock_host.ts";

/** Creates and starts a VM with the lab's Linux. */
export async function startLinux(
  on: StockHost,
  name: string,
  flags: readonly string[],
): Promise<CountingGuest> {
  const disk = `/vms/ds/${name}.qcow2`;
  await on.host.install(await guestImage(`${ROOT}/.lab/cache`, silentProgress), disk);
  await Deno.writeTextFile(`${on.scratch}/user-data`, COUNTING_USER_DATA);
  const hardware = `--memory 256MiB --disk ${disk} --disk size=8MiB --user-data user-data`;
  await on.virtx(`vm create --name ${name} --host ${on.host.name} ${[hardware, ...flags].join(" ")} --start`);
  return await CountingGuest.find(on, name);
}
