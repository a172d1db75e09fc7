// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";
import { changeEach } from "../../changes/bulk.ts";
import { allWarnings } from "../../changes/change.ts";
import { selectVms } from "../../changes/select.ts";
import { parseTagChange } from "../../definition/tag_input.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm tag`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  if (!input.flag("set") && !input.flag("remove")) {
    throw new VirtxError("invalid", "Specify --set name=value or --remove name");
  }
  const body = parseTagChange(input.strings("set"), input.strings("remove"));
  const { cluster, vms } = await selectVms(context, input);
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Tagging ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/tags", { uuid: vm.uuid, body }),
    done: (result, warning) => ["tags saved", ...allWarnings(result, warning)].join("; "),
    begun: "tagging",
  }));
}
