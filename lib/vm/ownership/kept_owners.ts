// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import type { Logger } from "../../diagnostics/log.ts";
import {
  guestUser,
  type ImageOwner,
  relabelledImages,
  withKeptOwners,
} from "../../domain_xml/checks/image_owners.ts";
import { withWholeChains } from "../../domain_xml/whole_chains.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { HostPaths } from "../../storage/host_paths.ts";
import type { ImageReach } from "../../storage/image_reach.ts";
import type { NetworkPools } from "../../storage/network_pools.ts";
import { redefine } from "./redefine.ts";
import { type ImageChains, requireContainedFiles } from "./contained_files.ts";
import { withBases, withoutBases } from "../../domain_xml/copies/streams.ts";
import type { StreamedDisks } from "./stream_bases.ts";

/** Dependencies of {@link startKeepingOwners}. */
export interface KeptOwnersOptions {
  readonly hypervisor: Pick<
    Hypervisor,
    "capabilities" | "definitionWithSecrets" | "replaceDefinition" | "start"
  >;
  readonly storage: {
    readonly paths: Pick<HostPaths, "isOnNfs">;
    readonly reach: Pick<ImageReach, "chain" | "takeFromRoot">;
  };
  readonly log: Logger;
}

/**
 * Starts a guest whose end does not give its images on NFS to root. libvirt would do that also when the VM
 * runs elsewhere by then: after a start that was refused, or when a host that was cut off reaches the storage
 * again. An NFS server checks the owner at each request, so the other guest would get I/O errors.
 *
 * So virtxd gives the images to QEMU's user itself, and tells libvirt to leave them alone. Only the guest has
 * that label, and takes it along when it migrates. The definition has it just during the start.
 * The same goes for {@link withWholeChains}.
 *
 * @param chains those of the VM's files on the shared storage
 * @param what for messages: `start VM "web1"`
 * @param start starts the guest from its present definition
 * @throws VirtxError of libvirt and of the storage; conflict: other tools have changed the definition
 */
export async function startKeepingOwners(
  o: KeptOwnersOptions,
  uuid: string,
  chains: ImageChains,
  what: MessageLike,
  start = () => o.hypervisor.start(uuid),
  streamed: StreamedDisks = new Map(),
): Promise<void> {
  const { hypervisor, log } = o;
  // The bases of streams keep their owner.
  const own = new Map([...chains].map(([path, chain]) => [path, streamed.has(path) ? [path] : chain]));
  const hasBase = (file: string): boolean => (chains.get(file)?.length ?? 0) > 1;
  if (!hasNfs(o, chains) && !chains.keys().some(hasBase) && streamed.size === 0) return await start();
  const before = await redefine(
    hypervisor,
    uuid,
    msg`Cannot ${what}`,
    (xml) =>
      onStorage(msg`Cannot ${what}`, async () =>
        await withWholeChains(
          withBases(await keepingOwners(o, withoutBases(xml, streamed.keys()), own), streamed),
          async (file) => hasBase(file) ? (await o.storage.reach.chain(file, true)).slice(1) : [],
        )),
  );
  if (before === undefined) return await start();
  const labelled = await hypervisor.definitionWithSecrets(uuid);
  try {
    await start();
  } finally {
    // A label that stays does no harm here, and the result of the start is the one to report.
    await hypervisor.replaceDefinition(uuid, labelled, before).catch((error) =>
      logFailure(log, "warn", "the definition of a VM keeps the labels of its start", error, { vm: uuid })
    );
  }
}

/** Gives the images of a definition on NFS to QEMU's user, and returns it with the labels that say so. */
export async function keepingOwners(o: KeptOwnersOptions, xml: string, chains: ImageChains): Promise<string> {
  const user = hasNfs(o, chains) ? guestUser(await o.hypervisor.capabilities()) : undefined;
  return user === undefined ? xml : withKeptOwners(xml, await usableImages(o, xml, chains, user));
}

/** Checks the files that a running guest is about to open, and then does {@link keepingOwners}. */
export async function readyToOpen(
  o: KeptOwnersOptions & {
    readonly hypervisor: Hypervisor;
    readonly storage: { readonly reach: ImageReach; readonly network: NetworkPools };
  },
  vm: { readonly uuid: string; readonly xml: string },
  what: MessageLike,
): Promise<string> {
  const chains = await requireContainedFiles({ hypervisor: o.hypervisor, reach: o.storage.reach }, vm, what);
  return await onStorage(
    what,
    async () => keepingOwners(o, await o.storage.network.withLogins(vm.xml), chains),
  );
}

function hasNfs({ storage }: KeptOwnersOptions, chains: ImageChains): boolean {
  return [...chains.keys()].some((path) => storage.paths.isOnNfs(path));
}

/** Gives the images on NFS to QEMU's user. Returns those for which libvirt has nothing left to do. */
async function usableImages(
  { storage }: KeptOwnersOptions,
  xml: string,
  chains: ImageChains,
  user: ImageOwner,
): Promise<readonly string[]> {
  const usable: string[] = [];
  for (const { path, bases } of relabelledImages(xml)) {
    if (!storage.paths.isOnNfs(path)) continue;
    // A file without a chain was not checked: it is a device, or outside the shared storage.
    const files = [path, ...bases].flatMap((file) => chains.get(file ?? "") ?? "");
    if (!files.every((file) => diskRef(file).inFilePool)) continue;
    let isUsable = true;
    for (const [at, file] of files.entries()) {
      isUsable &&= await storage.reach.takeFromRoot(file, user, at === 0 ? "write" : "read") !== "foreign";
    }
    if (isUsable) usable.push(path);
  }
  return usable;
}
