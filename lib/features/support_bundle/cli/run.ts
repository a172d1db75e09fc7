// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { LiveLines } from "../../../cli/output/live_lines.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../../../client/endpoint.ts";
import { isAway, isNotFound, orFailure, VirtxError } from "../../../model/error.ts";
import { Libc } from "../../../posix/libc.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import { type BundleSources, collectBundle, PRIVACY_NOTE } from "../client/bundle.ts";

type Readers = Pick<BundleSources, "hosts" | "readCluster" | "readHost">;

/** `support-bundle`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { err, signal } = context;
  const path = input.required("file");
  if (path === "-") throw new VirtxError("invalid", "A bundle needs a file name, such as support.tar.gz");
  using files = UserFiles.open();
  files.create(path, ""); // fails before the wait, not after it
  files.remove(path);

  const readers = await readersOf(await context.cluster(), input.strings("host"));
  using live = new LiveLines(err);
  const { archive, gaps } = await collectBundle({
    ...readers,
    client: `virtx ${context.version}`,
    now: context.now(),
    report: (progress) => live.show([progress]),
  });
  live.show([]);
  signal.throwIfAborted();
  files.create(path, archive);
  for (const [reason, same] of Map.groupBy(gaps, ({ reason }) => reason)) {
    err.line(sanitize(`Warning: not collected: ${same.map(({ name }) => name).join(", ")}: ${reason}`));
  }
  context.printer.done({ name: path, bytes: archive.length, missing: gaps }, `${path}: written`);
  if (!context.options.quiet) err.line(PRIVACY_NOTE);
  return ExitCode.ok;
}

async function readersOf(cluster: Cluster, wanted: readonly string[]): Promise<Readers> {
  const hosts = await orFailure(cluster.hosts());
  if (hosts instanceof VirtxError) {
    const isLocal = wanted.length === 0 && DEFAULT_ENDPOINTS.includes(cluster.server.endpoint);
    if (isAway(hosts) && isLocal && await isHypervisor()) return thisHostAlone(hosts);
    throw hosts;
  }
  const { role } = await cluster.call("GET /whoami").catch((error) =>
    isNotFound(error) ? { role: "admin" } : Promise.reject(error)
  );
  if (role !== "admin") throw new VirtxError("role_required", "A support bundle needs the admin role");
  return {
    hosts: wanted.length > 0 ? [...new Set(await cluster.findHosts(wanted, hosts))] : hosts,
    readCluster: (route, timeoutMs) => cluster.call(route, { timeoutMs }),
    readHost: (uuid, timeoutMs) =>
      cluster.call("GET /hosts/{uuid}/support", { uuid, timeoutMs }).catch((error) => {
        throw isNotFound(error) ? new VirtxError("unimplemented", "that host runs openSUSE/virtx") : error;
      }),
  };
}

function isHypervisor(): Promise<boolean> {
  return Deno.stat("/etc/libvirt").then(() => true, () => false);
}

function thisHostAlone(why: VirtxError): Readers {
  return {
    hosts: [{ uuid: "", name: "localhost" }],
    readCluster: () => Promise.reject(why),
    async readHost() {
      const { collectFiles, machineSources } = await import("../machine/collect.ts");
      using libc = Libc.open();
      return await collectFiles(machineSources(libc));
    },
  };
}
