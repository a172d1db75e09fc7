// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { describedText, parseRule, ruleLists } from "../cli/firewall_rules.ts";
import { allRules, type Rule, ruleKey, ruleText } from "../model/rules.ts";
import { parameter, setParameter } from "../../../page/live/location.ts";
import { EXPLAIN } from "./explain.tsx";
import { GroupStatus } from "./in_force.tsx";
import { difference } from "./difference.ts";
import { nameList } from "../../../cli/output/human.ts";
import { call, readTagged, useListed } from "../../../page/live/calls.ts";
import { cluster } from "../../../page/live/store.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { linesOf } from "../../../page/parts/tags.tsx";
import { confirmed, reveal } from "../../../page/objects/common.tsx";
import { NAME, parsed } from "../../../page/objects/values.ts";

export const ADD_FIREWALL: Offer = { label: "Add firewall group", may: "admin", run: () => edit() };

export function Firewalls(): JSX.Element {
  const { value, error } = useListed("GET /firewalls", {});
  const chips = (texts: readonly string[], none: string): ComponentChildren =>
    texts.length === 0 ? none : texts.map((text) => <span key={text} class="tag">{text}</span>);
  const opened = value?.items.find(({ name }) => name === parameter("group"))?.name;
  return (
    <>
      <List
        title="Firewall groups"
        rows={value?.items}
        error={error}
        name={({ name }) => name}
        empty="No groups yet. A VM without a group accepts all traffic."
        columns={[
          ["Name", ({ name }) => name],
          ["Inbound", (group) => chips(textsOf(allRules(group), "in", ruleText), "Only replies")],
          ["Outbound", (group) => chips(textsOf(allRules(group), "out", ruleText), "Everything")],
          ["VM tags", ({ tags }) => chips(tags, "None")],
        ]}
        actions={[EXPLAIN, ADD_FIREWALL]}
        rowActions={({ name }) => [
          { label: "Status", may: "viewer", run: () => setParameter("group", name) },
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
      {opened && (
        <div key={opened} ref={reveal} class="stack">
          <GroupStatus name={opened} />
        </div>
      )}
    </>
  );
}

function textsOf(
  rules: readonly Rule[],
  way: Rule["direction"],
  text: (rule: Rule) => string = describedText,
): readonly string[] {
  return rules.filter(({ direction }) => direction === way).map(text);
}

async function edit(old?: string): Promise<void> {
  const read = old ? await readTagged("GET /firewalls/{name}", { name: old }) : undefined;
  const had = read?.value ?? { rules: [], tags: [] }, ways = ["in", "out"] as const;
  showForm({
    title: old ? `Edit group ${old}` : "Add a firewall group",
    action: old ? "Save" : "Add group",
    initial: {
      name: old ?? "",
      in: textsOf(allRules(had), "in").join("\n"),
      out: textsOf(allRules(had), "out").join("\n"),
      tags: had.tags.join("\n"),
    },
    fields: () => [
      !old && { ...NAME, isHalf: false },
      {
        key: "in",
        label: "Inbound rules",
        rows: 4,
        isHalf: true,
        hint: "One per line: tcp:80,443, tcp:22@set:office # admins, any@group:web or drop:any@192.0.2.0/24",
      },
      {
        key: "out",
        label: "Outbound rules",
        rows: 4,
        isHalf: true,
        hint: "A rule that allows blocks the rest. reject:tcp:25 blocks only that.",
      },
      { key: "tags", label: "Apply to VMs with these tags", rows: 2, hint: "One per line, such as role=web" },
    ],
    plan(v) {
      // The server keeps a description unless it is set to "".
      const described = new Set(allRules(had).filter(({ description }) => description).map(ruleKey));
      const rules = ways.flatMap((way) =>
        parsed(v, way, (text) => linesOf(text).map((line) => parseRule(way, line))) ?? []
      )
        .map((rule) => described.has(ruleKey(rule)) ? { description: "", ...rule } : rule);
      const { name } = v, tags = linesOf(v.tags), body = { ...ruleLists(rules, had), tags };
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
          ...ways.flatMap((way) => difference(way, textsOf(allRules(had), way), textsOf(rules, way))),
          ...difference("tag", had.tags, tags),
        ],
        effects: [
          `On managed networks, its VMs ${
            body.rules.some(({ direction }) => direction === "out") ? "send and receive" : "receive"
          } only what their groups allow, and replies.`,
          tags.length > 0 && `The tags match ${nameList(vms)}.`,
          "Running VMs follow at once.",
        ],
        done: `Group ${name} was saved.`,
      };
    },
  });
}
