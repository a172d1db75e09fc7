// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { parseRule, type Rule, ruleText } from "../cli/firewall_rules.ts";
import { nameList } from "../../../cli/output/human.ts";
import { call, readTagged, useListed } from "../../../page/live/calls.ts";
import { cluster } from "../../../page/live/store.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { linesOf } from "../../../page/parts/tags.tsx";
import { confirmed } from "../../../page/objects/common.tsx";
import { NAME, parsed } from "../../../page/objects/values.ts";

export const ADD_FIREWALL: Offer = { label: "Add firewall group", may: "admin", run: () => edit() };

export function Firewalls(): JSX.Element {
  const { value, error } = useListed("GET /firewalls", {});
  const chips = (texts: readonly string[], none: string): ComponentChildren =>
    texts.length === 0 ? none : texts.map((text) => <span key={text} class="tag">{text}</span>);
  return (
    <List
      title="Firewall groups"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      empty="No groups yet. A VM without a group accepts all traffic."
      columns={[
        ["Name", ({ name }) => name],
        ["Allows in", ({ rules }) => chips(textsOf(rules, "in"), "Only replies")],
        ["Allows out", ({ rules }) => chips(textsOf(rules, "out"), "Everything")],
        ["VM tags", ({ tags }) => chips(tags, "None")],
      ]}
      actions={[ADD_FIREWALL]}
      rowActions={({ name }) => [
        { label: "Edit", may: "admin", run: () => edit(name) },
        confirmed("Delete", `group ${name}`, {
          isDangerous: true,
          call: call("DELETE /firewalls/{name}", { name }),
          words: ["firewall", "delete", name],
          effects: ["The group and its rules are deleted."],
          done: `Group ${name} was deleted.`,
        }),
      ]}
    />
  );
}

function textsOf(rules: readonly Rule[], way: Rule["direction"]): readonly string[] {
  return rules.filter(({ direction }) => direction === way).map(ruleText);
}

function difference(flag: string, before: readonly string[], now: readonly string[]): readonly string[] {
  return flags({
    [flag]: now.filter((one) => !before.includes(one)),
    [`remove-${flag}`]: before.filter((one) => !now.includes(one)),
  });
}

async function edit(old?: string): Promise<void> {
  const read = old ? await readTagged("GET /firewalls/{name}", { name: old }) : undefined;
  const had = read?.value ?? { rules: [], tags: [] }, ways = ["in", "out"] as const;
  showForm({
    title: old ? `Edit group ${old}` : "Add a firewall group",
    action: old ? "Save" : "Add group",
    initial: {
      name: old ?? "",
      in: textsOf(had.rules, "in").join("\n"),
      out: textsOf(had.rules, "out").join("\n"),
      tags: had.tags.join("\n"),
    },
    fields: () => [
      !old && { ...NAME, isHalf: false },
      {
        key: "in",
        label: "Allow inbound",
        rows: 4,
        isHalf: true,
        hint: "One rule per line: tcp:80,443, udp:53@10.0.0.0/8, icmp or any",
      },
      {
        key: "out",
        label: "Allow outbound",
        rows: 4,
        isHalf: true,
        hint: "Without rules, everything is allowed.",
      },
      { key: "tags", label: "Apply to VMs with these tags", rows: 2, hint: "One per line, such as role=web" },
    ],
    plan(v) {
      const rules = ways.flatMap((way) =>
        parsed(v, way, (text) => linesOf(text).map((line) => parseRule(way, line))) ?? []
      );
      const { name } = v, tags = linesOf(v.tags), body = { rules, tags };
      const vms = cluster.vmsByName.filter(({ customs }) =>
        customs.some(({ name, value }) => tags.includes(`${name}=${value}`))
      );
      return {
        call: old
          ? call("PUT /firewalls/{name}", { name, body }, read?.etag)
          : call("POST /firewalls/{name}", { name, body }),
        words: [
          "firewall",
          old ? "update" : "create",
          name,
          ...ways.flatMap((way) => difference(way, textsOf(had.rules, way), textsOf(rules, way))),
          ...difference("tag", had.tags, tags),
        ],
        effects: [
          `Its VMs ${
            v.out.trim() ? "send and receive" : "receive"
          } only what their groups allow, and replies.`,
          tags.length > 0 && `The tags match ${nameList(vms)}.`,
          "Running VMs follow at once.",
        ],
        done: `Group ${name} was saved.`,
      };
    },
  });
}
