// SPDX-License-Identifier: GPL-2.0-or-later
import type { GuestFileSystem, GuestInfo, GuestInterface } from "../../model/api.gen.ts";
import { fileName } from "../../model/definition/new_paths.ts";
import { percentUsed } from "../../model/guest.ts";
import { type DetailSection, INDENT, renderDetails } from "../output/details.ts";
import { amount } from "../output/human.ts";
import type { Printer } from "../output/printer.ts";

const HEADINGS: Readonly<Record<GuestInfo["source"], string>> = {
  agent: "Addresses",
  arp: "Addresses that its host has seen",
  dhcp: "Addresses from libvirt's DHCP server",
  none: "",
};

const ADDRESS_COLUMNS = [
  { heading: "INTERFACE", text: ({ name }: GuestInterface) => name || "-" },
  { heading: "MAC", text: ({ mac }: GuestInterface) => mac || "-" },
  {
    heading: "ADDRESSES",
    text: ({ addresses }: GuestInterface) => addresses.join(", "),
    minWidth: 15,
    wraps: true,
  },
];

const FILE_SYSTEM_COLUMNS = [
  { heading: "MOUNTED AT", text: ({ mountpoint }: GuestFileSystem) => mountpoint },
  { heading: "TYPE", text: ({ type }: GuestFileSystem) => type },
  {
    heading: "USED",
    text: ({ used, total }: GuestFileSystem) => total === 0 ? "-" : amount(used),
    right: true,
  },
  { heading: "SIZE", text: ({ total }: GuestFileSystem) => total === 0 ? "-" : amount(total), right: true },
  {
    heading: "FULL",
    text: (one: GuestFileSystem) => one.total === 0 ? "-" : `${percentUsed(one)} %`,
    right: true,
  },
  {
    heading: "DISK",
    text: ({ disks = [] }: GuestFileSystem) => disks.map(fileName).join(", ") || "-",
  },
];

/** What a guest tells of itself, for people. */
export async function guestText(guest: GuestInfo, printer: Printer): Promise<string> {
  const { noagent, hostname, os, kernel, users, interfaces, filesystems, source } = guest;
  const told = [
    ["Host name", hostname],
    ["System", os],
    ["Kernel", kernel],
    ["Logged in", users.join(", ")],
  ] as const;
  const parts: DetailSection[] = [{
    lines: [
      noagent === undefined ? ["Agent", "answers"] : ["Agent", noagent, "yellow"],
      ...told.filter(([, text]) => text !== ""),
      ...interfaces.length === 0 ? [["Addresses", "none known"] as const] : [],
    ],
  }];
  if (interfaces.length > 0) {
    parts.push({
      heading: HEADINGS[source],
      table: await printer.table({ columns: ADDRESS_COLUMNS }, interfaces, INDENT),
    });
  }
  if (filesystems.length > 0) {
    parts.push({
      heading: "File systems",
      table: await printer.table({ columns: FILE_SYSTEM_COLUMNS }, filesystems, INDENT),
    });
  }
  return renderDetails(parts, printer.terminal.colours);
}
