// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { call } from "../live/calls.ts";
import { useListed } from "../live/listed.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { List, type Offer } from "../parts/list.tsx";
import { confirmed } from "./common.tsx";

export const OFFER_FILES: Offer = {
  label: "Offer files",
  may: "admin",
  run: () =>
    showForm({
      title: "Offer files to scoped users",
      action: "Offer",
      initial: { name: "" },
      fields: () => [{
        key: "name",
        label: "Path or pattern",
        isRequired: true,
        hint: "Such as /vms/ds/*.iso",
      }],
      plan: ({ name }) => ({
        call: call("PUT /defaults/offers/{name}", { name }),
        words: ["storage", "offer", name],
        effects: ["Every scoped operator can attach and read the matching files. * also matches /."],
        done: `${name} is offered.`,
      }),
    }),
};

export function OfferedFiles(): JSX.Element {
  const { value, error } = useListed("GET /defaults", {});
  return (
    <List
      title="Files offered to scoped users"
      rows={value && (value.offers ?? [])}
      error={error}
      name={String}
      empty="None. Scoped users can only attach ISO images and their own disks."
      columns={[["Path or pattern", String]]}
      actions={[OFFER_FILES]}
      rowActions={(name) => [confirmed("Withdraw", name, {
        isDangerous: true,
        call: call("DELETE /defaults/offers/{name}", { name }),
        words: ["storage", "offer", name, "--withdraw"],
        effects: ["VMs keep the files that they have attached."],
        done: `${name} is no longer offered.`,
      })]}
    />
  );
}
