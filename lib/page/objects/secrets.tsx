// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { SecretListItem } from "../../model/api.gen.ts";
import { ask } from "../live/api.ts";
import { displayName } from "../../model/access/principal.ts";
import { call, readTagged } from "../live/calls.ts";
import { useListed } from "../live/listed.ts";
import { Ago } from "../parts/basics.tsx";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { List, type Offer } from "../parts/list.tsx";
import { confirmed, twoLines, unlessTaken } from "./common.tsx";
import { NAME } from "./values.ts";

export const ADD_SECRET: Offer = { label: "Add secret", may: "admin", needsSecured: true, run: () => edit() };

export function Secrets(): JSX.Element {
  const { value, error } = useListed("GET /secrets", {});
  return (
    <List
      title="Stored secrets"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      empty="No secrets yet. They hold iSCSI passwords and confidential cloud-init data."
      columns={[
        ["Name", ({ name }) => name],
        ["Used for", ({ chap, cloud_init }) =>
          chap
            ? twoLines(`iSCSI at ${chap.portal}`, chap.target)
            : cloud_init
            ? "cloud-init"
            : "A pool, target or device"],
        ["VMs", ({ vms }) => vms.length],
        ["Changed", (secret) => twoLines(<Ago time={secret.changed} />, `by ${displayName(secret.by)}`)],
      ]}
      actions={[ADD_SECRET]}
      rowActions={(secret) =>
        !secret.chap && !secret.cloud_init ? [] : [
          { label: "Replace", may: "admin", run: () => edit(secret) },
          confirmed("Delete", `secret ${secret.name}`, {
            isDangerous: true,
            call: call("DELETE /secrets/{name}", { name: secret.name }),
            words: ["secret", "delete", secret.name],
            effects: ["Its value is deleted permanently."],
            done: `Secret ${secret.name} was deleted.`,
            override: {
              flag: "--force",
              label: "Force deletion",
              call: call("DELETE /secrets/{name}", { name: secret.name, query: { force: true } }),
              effects: ["Its value is deleted permanently. VMs that need it can no longer start or migrate."],
            },
          }),
        ]}
    />
  );
}

async function edit(listed?: SecretListItem): Promise<void> {
  const read = listed && await readTagged("GET /secrets/{name}", { name: listed.name });
  const old = read?.value;
  const { portal = "", target = "", user = "" } = old?.chap ?? {};
  showForm({
    title: old ? `Replace secret ${old.name}` : "Add a secret",
    action: "Save",
    initial: {
      name: old?.name ?? "",
      kind: old?.cloud_init ? "document" : "chap",
      portal,
      target,
      user,
      value: "",
      document: "",
    },
    fields: ({ kind }) => [
      !old && NAME,
      !old &&
      {
        key: "kind",
        label: "Type",
        isHalf: true,
        options: [["chap", "iSCSI CHAP password"], ["document", "cloud-init document"]],
      },
      ...kind === "chap"
        ? [
          { key: "portal", label: "Portal", issue: "chap.portal", isRequired: true, isHalf: true },
          { key: "target", label: "Target IQN", issue: "chap.target", placeholder: "All", isHalf: true },
          { key: "user", label: "User", issue: "chap.user", isRequired: true, isHalf: true },
          { key: "value", label: "Password", type: "password", isRequired: true, isHalf: true },
        ] as const
        : [{
          key: "document",
          label: "Document",
          issue: "value",
          rows: 6,
          isRequired: true,
          placeholder: "#cloud-config",
        }] as const,
    ],
    plan({ name, kind, value, document, ...v }) {
      const chap = { ...v, target: v.target || undefined };
      const change = kind === "chap"
        ? call("PUT /secrets/{name}", { name, body: { value, chap } }, read?.etag)
        : call("PUT /secrets/{name}/cloud-init", { name, body: { value: document } }, read?.etag);
      return {
        call: old ? change : unlessTaken(change, name, async () => (await ask("GET /secrets")).items),
        words: ["secret", "set", name, ...flags(kind === "chap" ? chap : { "cloud-init": kind })],
        effects: [
          "It is stored encrypted, and cannot be read back here.",
          old && "Running VMs keep the old value.",
        ],
        done: `Secret ${name} was saved.`,
      };
    },
  });
}
