// SPDX-License-Identifier: GPL-2.0-or-later
/** Warns of what a host uses up over months, before its guests notice. */
import type { FaultCause, Health } from "../diagnostics/health.ts";
import { mention, Message, type MessageLike, msg, safe } from "../model/message.ts";
import type { Host } from "../model/cluster/host.ts";
import { isFull } from "../model/storage/pool.ts";
import { floorSize } from "../model/sizes.ts";
import type { NamedDemand } from "./memory_problems.ts";
import type { Libc } from "../posix/libc.ts";
import { lacksInodes } from "../posix/structs.ts";

const CONNTRACK_FILES = "/proc/sys/net/netfilter/nf_conntrack_";
const CONNTRACK_FULL_SHARE = 0.9;
/** Half the default reserve, so that a host that placement has filled is not reported. */
const MEMORY_LOW_SHARE = 0.005;
const MEMORY_LOW_MIB = 128;
const MIB = 1024 * 1024;

/** Dependencies of {@link reportExhaustion}. */
export interface ExhaustionOptions {
  readonly libc: Pick<Libc, "findKernelFile" | "fileSystem">;
  readonly health: Health;
  /** Local directories for state and logs. A guest does not start unless libvirt can write to its own. */
  readonly directories: readonly string[];
}

export async function reportExhaustion(
  { libc, health, directories }: ExhaustionOptions,
  host: Host,
  vms: readonly NamedDemand[],
): Promise<void> {
  const report = (
    code: "conntrack_full" | "host_disk_full",
    lack: MessageLike,
    causes: readonly FaultCause[] = [],
  ): void => {
    if (Message.from(lack).text === "") health.clear(code);
    else health.report(code, { code, reason: msg`host ${host.def.name} ${lack}`, causes });
  };
  reportLowMemory(health, host, vms);
  report("conntrack_full", safe(conntrackLack(libc)));
  const lacks = await spaceLacks(libc, directories);
  const causes = Array.from(
    lacks,
    ([key, lack]) => ({ key, reason: msg`host ${host.def.name} has only ${lack}` }),
  );
  const all = [...lacks.values()].join(", ");
  report("host_disk_full", all && `is running out of disk space: it has ${all}`, causes);
}

function reportLowMemory(health: Health, { def, resources }: Host, vms: readonly NamedDemand[]): void {
  const availableMiB = resources.memorybudget?.available ?? Infinity;
  if (availableMiB >= Math.max(MEMORY_LOW_MIB, MEMORY_LOW_SHARE * resources.memory.total)) {
    return void health.clear("host_memory_low");
  }
  const reason = msg`host ${def.name} has only ${
    floorSize(availableMiB)
  } of memory available, so guests may be
    swapped out or killed`;
  // Hugepages do not return to the host when their guest ends.
  const [largest] = vms.filter(({ active, hugepages }) => active && !hugepages)
    .sort((a, b) => b.residentMiB - a.residentMiB);
  const vm = largest && mention.vm(largest.name, largest.uuid);
  const remedy = largest && msg`The largest guest is VM "${vm}" with ${floorSize(largest.residentMiB)} in use:
    stop it, shrink it with [virtx vm update ${vm} --memory SIZE], or end what else takes the memory`;
  health.report("host_memory_low", { code: "host_memory_low", reason, ...remedy && { remedy } });
}

function conntrackLack(libc: ExhaustionOptions["libc"]): string {
  const count = Number(libc.findKernelFile(`${CONNTRACK_FILES}count`));
  const limit = Number(libc.findKernelFile(`${CONNTRACK_FILES}max`));
  return limit > 0 && count >= CONNTRACK_FULL_SHARE * limit
    ? `tracks ${count} of at most ${limit} connections; beyond that, it drops new ones`
    : "";
}

/** What is left, by directory. */
async function spaceLacks(
  libc: ExhaustionOptions["libc"],
  directories: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const lacks = new Map<string, string>();
  for (const directory of directories) {
    const facts = await libc.fileSystem(directory);
    if (facts === undefined) continue;
    const free = Math.floor(facts.available / MIB);
    if (isFull({ capacity: facts.capacity / MIB, free })) {
      lacks.set(directory, `${floorSize(free)} in ${directory}`);
    } else if (lacksInodes(facts)) lacks.set(directory, `${facts.inodes?.free} inodes in ${directory}`);
  }
  return lacks;
}
