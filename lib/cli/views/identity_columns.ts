// SPDX-License-Identifier: GPL-2.0-or-later
import type { Identity } from "../../model/definition/identity.ts";
import type { Column } from "../output/table.ts";

/** The names and IDs of disks or NICs, as far as any of them has one. */
export function identityColumns(devices: readonly Identity[], heading: string): readonly Column<Identity>[] {
  const name: Column<Identity> = { heading, text: ({ label }) => label ?? "-" };
  const id: Column<Identity> = { heading: "ID", text: ({ id }) => id ?? "-", spare: 5 };
  return [...devices.some(({ label }) => label) ? [name] : [], ...devices.some(({ id }) => id) ? [id] : []];
}
