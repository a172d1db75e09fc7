// SPDX-License-Identifier: GPL-2.0-or-later
import type { Directory } from "../../client/directory.ts";
import { notesIn } from "../../client/operations.ts";
import { requestFor } from "../../client/routes.ts";
import type { VmItem } from "../../client/vms.ts";
import type { VmMigrateOptions } from "../../model/vm.ts";
import type { Change } from "./change.ts";

/** Migrates a VM. */
export function migrating(
  vm: Pick<VmItem, "uuid" | "name" | "host">,
  body: VmMigrateOptions,
  hostName: Directory["hostName"],
): Change {
  const from = hostName(vm.host);
  const to = body.host === "" ? "" : ` to ${hostName(body.host)}`;
  return {
    vm,
    title: `Migrating ${vm.name}${to}`,
    ...requestFor("POST /vms/{uuid}/runstate/migrate", { uuid: vm.uuid, body }),
    done: (result, warning) =>
      `migrated from ${from}${arrival(result, hostName) || to}${warning && `; ${warning}`}`,
    details: (result) => {
      const target = notesIn(result).host ?? body.host;
      return { source: from, target: target === "" ? null : hostName(target) };
    },
    begun: `migrating from ${from}${to}`,
  };
}

/** Continues a sentence with the VM's new host, if the result of the operation has it. */
function arrival(result: unknown, hostName: (uuid: string) => string): string {
  const host = notesIn(result).host;
  return host === undefined ? "" : ` to ${hostName(host)}`;
}
