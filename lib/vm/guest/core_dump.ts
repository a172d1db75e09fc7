// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { Mode } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { ceilSize, floorSize } from "../../model/sizes.ts";
import type { Libc } from "../../posix/libc.ts";
import type { Clock } from "../../std/clock.ts";
import type { VmWork } from "../changes/work.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { Guests } from "./guests.ts";

/** Where dumps go. That is never the shared storage, because they have the keys of their guests. */
export interface DumpPlace {
  readonly directory: string;
  readonly libc: Pick<Libc, "fileSystem">;
}

/** Dependencies of {@link dumpCore}. */
export interface CoreDumpOptions {
  readonly hypervisor: Hypervisor;
  readonly guests: Pick<Guests, "whilePaused">;
  readonly vms: LocalVms;
  readonly work: VmWork;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The host needs its disk, too. Two dumps at one time may take this much each. */
const FREE_SHARE = 0.5;

/**
 * Writes the memory of a guest to a new file.
 * @returns its path
 * @throws VirtxError conflict: there is no guest; no_space; those of libvirt
 */
export async function dumpCore(
  o: CoreDumpOptions,
  uuid: string,
  { directory, libc }: DumpPlace,
  { isDryRun }: Mode = {},
): Promise<string> {
  const { hypervisor, vms, work, clock, log } = o;
  return await work.exclusively(uuid, "dump", async () => {
    const domain = await vms.require(uuid, "dump", [Runstate.running, Runstate.paused, Runstate.crashed]);
    await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
    const needed = parseDomainXml(await hypervisor.liveXml(uuid)).def.memory.total;
    const free = Math.floor(((await libc.fileSystem(directory))?.available ?? 0) / 2 ** 20);
    if (needed > FREE_SHARE * free) {
      const why = msg`its ${ceilSize(needed)} are more than half of the ${
        floorSize(free)
      } that are free in ${directory}`;
      throw new VirtxError("no_space", msg`Cannot ${vms.what(uuid, "dump")}: ${why}`);
    }
    const path = `${directory}/${uuid}.${clock()}.core`;
    if (isDryRun) return path;
    await o.guests.whilePaused(domain, "a dump of its memory", () => hypervisor.dump(uuid, path));
    await vms.refresh(uuid);
    log.info("the memory of a guest is dumped", { vm: uuid, path });
    return path;
  }, { onGuest: true, isDryRun });
}
