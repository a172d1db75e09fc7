// SPDX-License-Identifier: GPL-2.0-or-later
import type { SecretListItem } from "../../model/api.gen.ts";
import { listed } from "../../std/listed.ts";
import { instant } from "../output/human.ts";
import type { View } from "../output/printer.ts";

/** Secrets as `secret list` prints them. */
export const SECRET_VIEW: View<SecretListItem> = {
  name: ({ name }) => name,
  columns: [
    { heading: "NAME", text: ({ name }) => name, minWidth: 6 },
    {
      heading: "PORTAL",
      text: ({ chap, cloud_init }) => chap?.portal ?? (cloud_init ? "(cloud-init)" : "-"),
      minWidth: 15,
    },
    { heading: "TARGET", text: ({ chap }) => chap ? chap.target ?? "all" : "-", minWidth: 10 },
    { heading: "USER", text: ({ chap }) => chap?.user ?? "-", minWidth: 5, spare: 3 },
    { heading: "VMS", text: ({ vms }) => listed(vms, 3) || "-", minWidth: 5, spare: 4 },
    { heading: "CHANGED", text: ({ changed }) => instant(changed), spare: 2 },
    { heading: "BY", text: ({ by }) => by, minWidth: 5, spare: 1 },
  ],
  record: ({ name, chap, vms, changed, by }) => ({
    name,
    portal: chap?.portal ?? null,
    target: chap?.target ?? null,
    user: chap?.user ?? null,
    vms,
    changed: instant(changed),
    by,
  }),
};
