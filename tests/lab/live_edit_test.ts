// SPDX-License-Identifier: GPL-2.0-or-later
/** A real guest is changed while it runs. The long test of this name adds UEFI, leases and kills. */
import { dependentSteps } from "../support/dependent_steps.ts";
import { CliHost } from "./support/cli_host.ts";
import { EDITABLE, editGuest } from "./support/live_edit_steps.ts";
import { ServingGuest } from "./support/serving_guest.ts";
import { borrowLab } from "./support/shared_lab.ts";

Deno.test("a guest with BIOS is changed while it runs", async (t) => {
  await using lab = await borrowLab({ hosts: 1 });
  const { cluster } = lab;
  await using guest = await ServingGuest.start(await CliHost.set(cluster), EDITABLE);
  await editGuest(dependentSteps(t), guest);
});
