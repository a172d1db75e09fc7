// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { CloudInitName, VmBootOptions } from "../../model/vm.ts";
import { reasonOf } from "../../posix/reason.ts";
import { startSomewhere } from "../changes/host_choice.ts";
import { doInOrder } from "../changes/in_order.ts";
import { starting } from "../changes/power.ts";
import { selectVms } from "../changes/select.ts";
import type { Context } from "../core/command.ts";
import type { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `vm start`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const documents = await cloudInit(input);
  const { cluster, directory, vms } = await selectVms(context, input);
  const wanted = input.string("host");
  const pinned = wanted === undefined ? undefined : (await directory.host(wanted)).uuid;
  const where = (own: string) => ({ directory, pinned: pinned ?? (input.flag("compat") ? own : undefined) });
  return await doInOrder(
    { context, input, cluster, vms },
    "start",
    (vm, options) =>
      startSomewhere(vm, starting(vm, documents, input.string("boot")), where(vm.host), options),
  );
}

const DOCUMENTS: readonly (readonly [flag: string, name: CloudInitName])[] = [
  ["user-data", "ci-userdata"],
  ["meta-data", "ci-metadata"],
  ["network-config", "ci-networkconfig"],
];

/** Reads the cloud-init documents that the flags name. @throws VirtxError invalid */
async function cloudInit(input: Input): Promise<VmBootOptions["cloud_init"]> {
  const documents: { name: CloudInitName; value: string }[] = [];
  for (const [flag, name] of DOCUMENTS) {
    const path = input.string(flag);
    if (path === undefined) continue;
    try {
      documents.push({ name, value: await Deno.readTextFile(path) });
    } catch (cause) {
      const message = `--${flag}: cannot read ${JSON.stringify(path)}: ${reasonOf(cause)}`;
      throw new VirtxError("invalid", message, { cause });
    }
  }
  return documents;
}
