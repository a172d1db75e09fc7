// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Support bundle: one file with what it takes to understand a fault at a site.
 *
 * Each host collects and redacts its own files (machine/collect.ts). The client adds the
 * cluster's lists, and packs it all (client/bundle.ts). Nothing is stored on a host.
 */
import type { FeatureHost, ServerFeature } from "../../daemon/feature.ts";
import type { HostSupport } from "../../model/api.gen.ts";
import { addSupportOperation } from "./routes/support.ts";
import { errorMessage } from "../../model/error.ts";

export const supportBundleFeature: ServerFeature<{ readonly collect: () => Promise<HostSupport> }> = {
  open(host) {
    // Requests share a run, so that a host in trouble does not get one doctor for each.
    let running: Promise<HostSupport> | undefined;
    return { collect: () => running ??= collect(host).finally(() => running = undefined) };
  },

  addRoutes: (api, service) => addSupportOperation(api, () => service.collect()),
};

async function collect({ context, core }: FeatureHost): Promise<HostSupport> {
  const { collectFiles, machineSources } = await import("./machine/collect.ts");
  return await collectFiles({
    "versions.json": async () => ({
      virtxd: context.version,
      deno: Deno.version.deno,
      libvirt: await versionOf(() => core.hypervisor.libvirtVersion),
      qemu: await versionOf(() => core.hypervisor.hypervisorVersion()),
    }),
    "host.json": () => core.inventory.host(core.hostUuid),
    "settings.json": () => context.config,
    "virtxd.log": () => context.recentLog?.text(),
    // A daemon with a test root is not the one of its machine.
    ...context.directories.testRoot === undefined && machineSources(core.libc),
  });
}

/** libvirt's 7002000 as "7.2.0", or why it is unknown. */
function versionOf(read: () => number | Promise<number>): Promise<string> {
  return Promise.try(read).then(
    (version) => [1e6, 1e3, 1].map((unit) => Math.floor(version / unit) % 1e3).join("."),
    errorMessage,
  );
}
