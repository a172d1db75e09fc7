// SPDX-License-Identifier: GPL-2.0-or-later
import { agentPaths } from "../../../../model/network_agent.ts";
import type { SetupTools } from "../../../../setup/setup_tools.ts";
import { EMPTY_PLAN } from "../plan.ts";
import { DataPlane } from "./data_plane.ts";

/** Removes the devices and rules that outlive the agent, which must have stopped, and then its plan. */
export async function removeDataPlane({ files, report }: SetupTools): Promise<void> {
  const paths = agentPaths();
  await Deno.mkdir(paths.run, { recursive: true });
  {
    await using plane = new DataPlane(paths, (line) => report.line(`  ${line}`));
    await plane.apply(EMPTY_PLAN, true);
  }
  await files.remove(paths.plan);
  report.step("removed", "managed networks", "their devices and rules");
}
