// SPDX-License-Identifier: GPL-2.0-or-later
import { Cluster } from "../client/cluster.ts";
import { secureBootOf } from "../client/secure_boot.ts";
import type { Problem } from "../setup/problems.ts";
import { installAdvice } from "../storage/uefi/virt_fw_vars.ts";
import { newVariablesWarning } from "../vm/changes/secure_boot.ts";
import { localServer } from "./told.ts";

const NAMES_SHOWN = 10;

/** Whether new VMs get Microsoft's CAs of 2023 here. */
export async function secureBootToolAdvice(): Promise<readonly Problem[]> {
  const what = "New VMs with Secure Boot lack Microsoft's CAs of 2023, because virt-fw-vars is missing";
  return await newVariablesWarning(Deno.build.arch) ? [{ what, todo: installAdvice() }] : [];
}

/** Names the VMs of this host that lack them. */
export async function secureBootVmAdvice(host: string): Promise<readonly Problem[]> {
  using server = localServer();
  const cluster = new Cluster(server);
  const vms = await secureBootOf(cluster, await cluster.vms({ host }));
  const names = vms.filter(({ state }) => state === "outdated").map(({ name }) => JSON.stringify(name));
  if (names.length === 0) return [];
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : "";
  return [{
    what: `Secure Boot lacks Microsoft's CAs of 2023 in ${names.slice(0, NAMES_SHOWN).join(", ")}${more}`,
    todo: "suspend BitLocker and stop the VM, then run virtx vm secure-boot enroll VM",
  }];
}
