// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { describedText, ruleLists } from "../cli/firewall_rules.ts";
import { allRules, type Rule, ruleKey, ruleText, shownRules } from "../model/rules.ts";
import { parameter, setParameter } from "../../../page/live/location.ts";
import { EXPLAIN } from "./explain.tsx";
import { GroupStatus } from "./in_force.tsx";
import { difference } from "./difference.ts";
import { call, readTagged } from "../../../page/live/calls.ts";
import { shownFirst } from "../../../page/live/effects.ts";
import { useListed } from "../../../page/live/listed.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { linesOf } from "../../../page/parts/tags.tsx";
import { confirmed, reveal } from "../../../page/objects/common.tsx";
import { NAME, parsed } from "../../../page/objects/values.ts";
import { Matches, TagsField } from "../../../page/widgets/vms.tsx";
import { rulesIn } from "./rule_row.ts";
import { RulesField } from "./rule_rows.tsx";
import { DISCONNECT } from "./disconnect.ts";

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
          ["Inbound", (group) => chips(textsOf(shownRules(group), "in", ruleText), "Only replies")],
          ["Outbound", (group) => chips(textsOf(shownRules(group), "out", ruleText), "Everything")],
          ["VM tags", ({ tags }) => chips(tags, "None")],
        ]}
        actions={[EXPLAIN, DISCONNECT, ADD_FIREWALL]}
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
    fields: ({ name }) => [
      !old && { ...NAME, isHalf: false },
      {
        key: "in",
        label: "Inbound rules",
        widget: (props) => <RulesField {...props} direction="in" group={name} />,
        hint: "Drop and reject rules come first. What no rule allows is dropped.",
      },
      {
        key: "out",
        label: "Outbound rules",
        widget: (props) => <RulesField {...props} direction="out" group={name} />,
        hint: "Once a rule allows something, everything else is dropped.",
      },
      {
        key: "tags",
        label: "Apply to VMs with these tags",
        widget: (props) => (
          <>
            <TagsField {...props} />
            {props.value && <Matches selectors={linesOf(props.value).map((tag) => `custom.${tag}`)} />}
          </>
        ),
      },
    ],
    plan(v) {
      // The server keeps a description unless it is set to "".
      const described = new Set(allRules(had).filter(({ description }) => description).map(ruleKey));
      const rules = ways.flatMap((way) => parsed(v, way, (text) => rulesIn(way, linesOf(text))) ?? [])
        .map((rule) => described.has(ruleKey(rule)) ? { description: "", ...rule } : rule);
      const { name } = v, tags = linesOf(v.tags), body = { ...ruleLists(rules, had), tags };
      return {
        call: old
          ? shownFirst(call("PUT /firewalls/{name}", { name, body }, read?.etag))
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
          "Running VMs follow at once.",
        ],
        done: `Group ${name} was saved.`,
      };
    },
  });
}
