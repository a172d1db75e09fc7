// SPDX-License-Identifier: GPL-2.0-or-later
import type { CloudInstance } from "../../model/definition/cloud_init.ts";
import {
  addressedId,
  cloudInitDocuments,
  cloudInitOf,
  instanceId,
} from "../../model/definition/cloud_init_documents.ts";
import type { Assignment } from "../../model/network.ts";
import type { VmBootOptions, Vmdef } from "../../model/vm.ts";
import { mergedUserData, vendorDataFor } from "./vendor_data.ts";

/** What cloud-init gets at one boot. */
export interface SeedPlan {
  readonly files: Readonly<Record<string, string>>;
  /** Undefined if the user's meta-data has no ID that can be recorded. */
  readonly instance: CloudInstance | undefined;
  /** Where the request does not have the effect that a user would expect. */
  readonly warnings: readonly string[];
}

/** Keeps the instance ID of the last boot, unless the VM is a new clone or its settings changed. */
export async function planSeed(
  vm: string,
  def: Vmdef,
  last: CloudInstance | undefined,
  request: VmBootOptions["cloud_init"],
  secret?: string,
  assigned?: readonly Assignment[],
  userData?: string,
): Promise<SeedPlan> {
  const given = new Map(request.map(({ name, value }) => [name, value]));
  const derived = instanceId(vm, def);
  const isSame = last?.vm === vm && (cloudInitOf(def) === undefined || last.derived === derived);
  const isClone = last !== undefined && (last.vm !== vm || last.isClone);
  const metaData = given.get("ci-metadata");
  const id = metaData !== undefined
    ? await idIn(metaData)
    : addressedId(isSame ? last.id : derived, assigned);
  // Even without settings, a clone needs its own hostname and DHCP lease.
  const cloud_init = cloudInitOf(def) ?? (isClone ? {} : undefined);
  const documents = new Map([...cloudInitDocuments(vm, { ...def, cloud_init }, id, assigned), ...given]);
  const network = documents.get("ci-networkconfig");
  const { user, ssh_keys, packages, address, dns } = cloud_init ?? {};
  const [hasUserData, hasNetwork] = [given.has("ci-userdata"), given.has("ci-networkconfig")];
  const config = documents.get("ci-userdata") ?? "#cloud-config\n";
  // Alone, it is passed unchanged: not every guest that reads a seed knows MIME.
  const own = userData && (user ?? ssh_keys ?? packages) ? mergedUserData(userData, config) : userData;
  return {
    files: {
      "meta-data": documents.get("ci-metadata") ?? `instance-id: ${id === vm ? id : JSON.stringify(id)}\n`,
      "user-data": own ?? config,
      "vendor-data": vendorDataFor(vm, def.cloud_init && !hasUserData ? ssh_keys ?? [] : undefined, secret),
      ...network !== undefined && { "network-config": network },
    },
    instance: id === undefined ? undefined : { vm, id, derived, isClone },
    warnings: [
      hasUserData && (user ?? ssh_keys ?? packages) &&
      "the user-data replaces the VM's cloud-init user, SSH keys and packages",
      hasUserData && def.user_data && "the user-data replaces that of the VM's definition for this start",
      hasNetwork && (address ?? dns) &&
      "the network-config replaces the VM's cloud-init addresses and DNS servers",
      (hasUserData || hasNetwork) && last && last.id === id &&
      "the guest has booted with this instance ID before, so cloud-init skips most changes: to apply them, pass meta-data with a new instance-id",
    ].flatMap((text) => text || []),
  };
}

/** Only the ID is recorded: the rest may be secret. */
async function idIn(metaData: string): Promise<string | undefined> {
  const { parseCloudYaml } = await import("../../model/definition/cloud_init_yaml.ts");
  // Parsing blocks the daemon, and real meta-data is short.
  if (metaData.length > 65_536) return undefined;
  const { document, problem } = parseCloudYaml(metaData);
  const id = document.get("instance-id") ?? "nocloud"; // NoCloud's default
  const isPlain = problem === undefined && (typeof id === "string" || Number.isSafeInteger(id));
  return isPlain && /^[ -~]{1,255}$/.test(String(id)) ? String(id) : undefined;
}
