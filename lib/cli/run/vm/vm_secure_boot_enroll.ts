// SPDX-License-Identifier: GPL-2.0-or-later
import { BITLOCKER_WARNING } from "../../../model/definition/firmware.ts";
import { confirm } from "../../changes/prompt.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { counted } from "../../output/human.ts";
import { takeSteps } from "./vm_modernize.ts";

/** `vm secure-boot enroll`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const selection = await selectVms(context, input);
  const question = `${BITLOCKER_WARNING}. Enroll the CAs in ${counted(selection.vms.length, "VM")}?`;
  if (!await confirm(context, question, input.flag("yes") || input.flag("dry-run"))) return ExitCode.refused;
  return await takeSteps(context, input, selection, {
    route: "POST /vms/{uuid}/secure-boot/enroll",
    title: "Enrolling the CAs in",
    begun: "getting the CAs",
  });
}
