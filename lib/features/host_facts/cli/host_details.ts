// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostDetailSource } from "../../../cli/core/extra_details.ts";
import { type DetailLine, type DetailSection, INDENT } from "../../../cli/output/details.ts";
import { age, amount, instant, span } from "../../../cli/output/human.ts";
import type { Printer } from "../../../cli/output/printer.ts";
import type { Column } from "../../../cli/output/table.ts";
import { ASIDE_MS, ifKnown, orTell } from "../../../client/optional.ts";
import type { HostFacts } from "../../../model/api.gen.ts";
import { listed } from "../../../std/listed.ts";
import { addressesOf, diskType, linkText, OUTDATED_ADVICE, runningVersion } from "../model/texts.ts";

/** This feature's part of `host get`. */
export const factsDetails: HostDetailSource = async (cluster, uuid, { printer, now, tell }) => {
  const request = cluster.call("GET /hosts/{uuid}/facts", { uuid, timeoutMs: ASIDE_MS });
  const facts = await ifKnown(orTell(request, "the hardware", tell));
  if (facts === undefined) return { record: { facts: null }, lines: [], sections: [] };
  const outdated = facts.outdated?.map((vm) => ({ ...vm, started: instant(vm.started) }));
  return {
    record: { facts: { ...facts, ...outdated && { outdated } } },
    lines: factLines(facts),
    sections: await factTables(facts, printer, now),
  };
};

function factLines(facts: HostFacts): readonly DetailLine[] {
  const { uptime, kernel = "", libvirt = "", qemu = "", unknown } = facts;
  const lines: readonly DetailLine[] = [
    ["Addresses", listed(addressesOf(facts))],
    ["Uptime", uptime === undefined ? "" : span(uptime * 1_000)],
    ["Kernel", kernel],
    ["libvirt", libvirt],
    ["QEMU", qemu],
    ...unknown.map((
      { field, reason },
    ): DetailLine => ["Unknown", `${field === "all" ? "hardware" : field}: ${reason}`, "yellow"]),
  ];
  return lines.filter(([, text]) => text !== "");
}

async function factTables(
  facts: HostFacts,
  printer: Printer,
  now: number,
): Promise<readonly DetailSection[]> {
  const section = async <Row>(
    heading: string,
    rows: readonly Row[] | undefined,
    columns: readonly Column<Row>[],
    footer = "",
  ): Promise<DetailSection> =>
    rows?.length ? { heading, table: await printer.table({ columns }, rows, INDENT) + footer } : {};
  return [
    await section("Network interfaces", facts.nics, [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "TYPE", text: ({ kind }) => kind },
      { heading: "LINK", text: linkText },
      { heading: "PORT OF", text: ({ master }) => master ?? "-" },
      { heading: "MTU", text: ({ mtu }) => `${mtu}`, right: true, spare: 1 },
      { heading: "MAC", text: ({ mac }) => mac || "-", spare: 2 },
      { heading: "ADDRESSES", text: ({ addresses }) => addresses.join(", ") || "-", wraps: true },
    ]),
    await section("Disks", facts.disks, [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "SIZE", text: ({ size }) => amount(size), right: true },
      { heading: "TYPE", text: diskType },
      { heading: "MODEL", text: ({ model }) => model || "-" },
      { heading: "WWID", text: ({ wwid }) => wwid || "-", wide: true },
      { heading: "USED BY", text: ({ uses }) => listed(uses) || "-", wraps: true },
    ]),
    await section("PCI and USB devices", facts.devices, [
      { heading: "KIND", text: ({ kind }) => kind },
      { heading: "SOURCE", text: ({ source }) => source },
      { heading: "ID", text: ({ id }) => id, wide: true },
      { heading: "DRIVER", text: ({ driver }) => driver ?? "-", spare: 1 },
      { heading: "IOMMU GROUP", text: ({ iommugroup }) => `${iommugroup ?? "-"}` },
      { heading: "PROVIDES", text: ({ provides }) => listed(provides) || "-" },
      { heading: "PROBLEM", text: ({ problem }) => problem ?? "-", wide: true },
      { heading: "NAME", text: ({ name }) => name, wraps: true },
    ]),
    await section("VMs on an older QEMU", facts.outdated, [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "QEMU", text: ({ qemu }) => runningVersion(qemu, facts) },
      { heading: "STARTED", text: ({ started }) => `${age(started, now)} ago` },
    ], OUTDATED_ADVICE),
  ];
}
