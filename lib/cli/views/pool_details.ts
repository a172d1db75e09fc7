// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolItem, PoolOnHost } from "../../client/storage.ts";
import { type VmItem, vmNames } from "../../client/vms.ts";
import type { PoolListPausedItem, PoolVolume, PoolWarning } from "../../model/api.gen.ts";
import { type DetailLine, type DetailSection, INDENT, renderDetails } from "../output/details.ts";
import { age } from "../output/human.ts";
import type { Printer } from "../output/printer.ts";
import { encryptionText, healthText, healthWord, sizeText, wipeText } from "./pool_words.ts";
import { guardText, hostsByName, poolStyle } from "./pool_list.ts";
import { guardWord } from "./lease_list.ts";

/** The details of a pool of files or a LUN, for people. */
export async function poolText(
  pool: PoolItem,
  o: {
    readonly vms: readonly VmItem[];
    readonly hostName: (uuid: string) => string;
    readonly paused: readonly PoolListPausedItem[];
    /** The keys of all leases, if they are known. */
    readonly leases: ReadonlySet<string> | undefined;
    /** When it will be full, in words. */
    readonly forecast?: string | undefined;
    readonly now: number;
    readonly printer: Printer;
  },
): Promise<string> {
  const { hostName, paused, now, printer } = o;
  const vmName = vmNames(o);
  const flaws = new Set(pool.hosts.flatMap(({ flaws }) => flaws));
  const advice = new Set(
    pool.hosts.flatMap(({ warnings }) => warnings).filter(isAdvice).map(({ message }) => message),
  );
  const isLun = pool.kind === "lun";
  const parts: DetailSection[] = [
    {
      lines: [
        ["Path", pool.name],
        ["UUID", pool.uuid],
        [
          "Health",
          pool.health === "ok" && !isLun ? healthText(pool, hostName) : healthWord(pool.health),
          poolStyle(pool),
        ],
        ...failedCheckLines(pool, now),
        ["Kind", pool.kind === pool.type ? pool.kind : `${pool.kind} (${pool.type})`],
        [isLun ? "World-wide name" : "Source", pool.source],
        ...pool.backups_only ? [["Use", "only backups"] as const] : [],
        ...isLun ? [] : [["Encryption", encryptionText(pool)] as const],
        ["Capacity", sizeText(pool.capacity)],
        ...isLun ? [] : [["Free", `${sizeText(pool.free)}, measured ${age(pool.ts, now)} ago`] as const],
        ...o.forecast === undefined ? [] : [["Forecast", o.forecast] as const],
        ...pool.guard === undefined ? [] : [["Guard", guardText(pool, hostName)] as const],
        ...pool.wipe === undefined ? [] : [["Wipe", wipeText(pool.wipe, hostName), "red"] as const],
        ...pool.lease === undefined
          ? []
          : [["Locks", `of a lost host are freed after ${pool.lease} s`] as const],
        ...[...advice].map((text) => ["Advice", text, "yellow"] as const),
        ...[...flaws].map((flaw) => ["Mounted badly", flaw, "red"] as const),
      ],
    },
    {
      heading: "Hosts",
      table: await printer.table(
        {
          columns: [
            { heading: "NAME", text: ({ host }: PoolOnHost) => hostName(host) },
            { heading: "HEALTH", text: ({ health }: PoolOnHost) => healthWord(health), style: poolStyle },
            ...isLun ? [{ heading: "PATH", text: ({ source }: PoolOnHost) => source }] : [
              {
                heading: "LATENCY",
                text: ({ latency }: PoolOnHost) => `${latency}ms`,
                right: true,
                spare: 1,
              },
              { heading: "ANSWERED", text: ({ ts }: PoolOnHost) => age(ts, now), right: true, spare: 2 },
            ],
            { heading: "WHY", text: whyText, minWidth: 12, wraps: true },
          ],
        },
        hostsByName(pool, hostName),
        INDENT,
      ),
    },
  ];
  if (pool.volumes?.length) {
    const columns = [
      { heading: "NAME", text: ({ name }: PoolVolume) => name },
      { heading: "SIZE", text: ({ size }: PoolVolume) => sizeText(size), right: true },
      { heading: "VM", text: ({ vm }: PoolVolume) => vm === undefined ? "-" : vmName(vm) },
    ];
    const table = await printer.table({ columns }, pool.volumes, INDENT);
    parts.push({ heading: `Volumes (${pool.volumes.length})`, table });
  }
  if (pool.vms.length > 0) {
    const why = new Map(paused.map((guest) => [guest.vm, guest]));
    const pausedText = (vm: string) => {
      const guest = why.get(vm);
      return guest === undefined ? "-" : `${guest.why}, for ${age(guest.since, now)}`;
    };
    parts.push({
      heading: `VMs (${pool.vms.length})`,
      table: await printer.table(
        {
          columns: [
            { heading: "NAME", text: vmName },
            ...o.leases ? [{ heading: "GUARD", text: (vm: string) => guardWord(vm, o.leases) }] : [],
            { heading: "PAUSED BY", text: pausedText, minWidth: 12, wraps: true },
          ],
        },
        pool.vms,
        INDENT,
      ),
    });
  }
  return renderDetails(parts, printer.terminal.colours);
}

function failedCheckLines(
  { name: path, failed_check: failed }: PoolItem,
  now: number,
): readonly DetailLine[] {
  if (failed === undefined) return [];
  const effect = failed.refuses_disks ? "no new disks until a check passes" : "fix the cause";
  return [
    ["Check", `failed ${age(failed.ts, now)} ago; ${effect}: virtx storage check ${path}`, "red"],
    ...failed.hosts.map(({ name, problems }): DetailLine => ["Failed on", `${name}: ${problems.join(". ")}`]),
  ];
}

/** Whether a warning is about the server, and so the same on all hosts. */
function isAdvice({ code }: PoolWarning): boolean {
  return code === "long_lease";
}

function whyText({ reason, warnings }: PoolOnHost): string {
  return reason ||
    warnings.filter((warning) => !isAdvice(warning)).map(({ message }) => message).join(". ") || "-";
}
