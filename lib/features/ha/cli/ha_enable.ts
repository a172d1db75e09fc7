// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";
import { HA_NUMBER_MAX } from "../../../model/cluster/ha.ts";
import { changeEach } from "../../../cli/changes/bulk.ts";
import { selectVms } from "../../../cli/changes/select.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";

/** `ha enable`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const body = {
    class: input.string("class"),
    priority: numberOf(input, "priority"),
    order: numberOf(input, "order"),
    maxrestarts: numberOf(input, "max-restarts"),
    maxhostlosses: numberOf(input, "max-host-losses"),
    nowatchdog: acceptsNoWatchdog(input),
  };
  const { cluster, vms } = await selectVms(context, input);
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Protecting ${vm.name}`,
    ...requestFor("PUT /vms/{uuid}/ha", { uuid: vm.uuid, body }),
    done: (_, warning) => `has high availability${warning && `; ${warning}`}`,
    shown: (warning) => `HA enabled${warning && `; ${warning}`}`,
    begun: "is being checked",
  }));
}

function numberOf(input: Input, flag: string): number | undefined {
  const text = input.string(flag);
  if (text === undefined) return undefined;
  if (/^\d{1,4}$/.test(text) && Number(text) <= HA_NUMBER_MAX) return Number(text);
  throw new VirtxError(
    "invalid",
    `--${flag} must be a number from 0 to ${HA_NUMBER_MAX}, not ${JSON.stringify(text)}`,
  );
}

function acceptsNoWatchdog(input: Input): boolean | undefined {
  const [accepts, requires] = [input.flag("accept-no-watchdog"), input.flag("require-watchdog")];
  if (accepts && requires) {
    throw new VirtxError("invalid", "Use --accept-no-watchdog or --require-watchdog, not both");
  }
  return accepts || requires ? accepts : undefined;
}
