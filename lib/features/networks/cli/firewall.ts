// SPDX-License-Identifier: GPL-2.0-or-later
import type { FirewallGroup } from "../../../model/api.gen.ts";
import { parseRule, ruleLists } from "./firewall_rules.ts";
import { editedList, ifUnchanged, reportChange } from "./network_change.ts";
import { sendConfirmingLosses } from "../../../cli/changes/losses.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { type DetailLine, INDENT, renderDetails } from "../../../cli/output/details.ts";
import { ASIDE_MS, ifKnown } from "../../../client/optional.ts";
import type { BodyOf } from "../../../client/routes.ts";
import { allRules, ruleKey, ruleText, shownRules } from "../model/rules.ts";
import { type Direction, DIRECTIONS } from "../schema/rule_terms.ts";
import { countedText } from "./vm_details.ts";
import { Precedence } from "../model/shadowing.ts";

type Content = Pick<FirewallGroup, "rules" | "deny" | "tags">;

/** `firewall create`. */
export async function create(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), body = edited({ rules: [], tags: [] }, input);
  const reply = await (await context.cluster()).send("POST /firewalls/{name}", { name, body });
  return reportChange(context, name, "created", reply);
}

/** `firewall update`. */
export async function update(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), cluster = await context.cluster();
  const old = await cluster.send("GET /firewalls/{name}", { name }), body = edited(old.body, input);
  const request = { name, body, ...ifUnchanged(old) };
  const reply = await sendConfirmingLosses(context, name, "PUT /firewalls/{name}", request);
  const limitsOut = ({ rules = [] }: typeof body): boolean =>
    rules.some(({ direction }) => direction === "out");
  const isOpened = limitsOut(old.body) && !limitsOut(body);
  return reportChange(
    context,
    name,
    isOpened ? "updated; it no longer limits outbound traffic" : "updated",
    reply,
  );
}

/** `firewall delete`. */
export async function remove(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), cluster = await context.cluster();
  return reportChange(context, name, "deleted", await cluster.send("DELETE /firewalls/{name}", { name }));
}

/** `firewall list`. */
export async function list({ cluster, printer }: Context): Promise<ExitCode> {
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "RULES", text: (group) => `${shownRules(group).length}`, right: true },
      { heading: "TAGS", text: ({ tags }) => tags.join(", ") || "-" },
    ],
    record: (group) => ({ ...group }),
  }, (await (await cluster()).call("GET /firewalls")).items);
  return ExitCode.ok;
}

/** `firewall get`. */
export async function get({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const client = await cluster();
  const group = await client.call("GET /firewalls/{name}", { name });
  const status = await ifKnown(client.call("GET /firewalls/{name}/status", { name, timeoutMs: ASIDE_MS }));
  const { nics = [], missing = [] } = status ?? {};
  const rules = status?.rules ?? shownRules(group).map((rule) => ({ ...rule, rule: ruleText(rule) }));
  const described = (way: Direction): readonly string[] =>
    rules.filter(({ direction }) => direction === way).map(countedText);
  const each = (label: string, texts: readonly string[], otherwise: string): DetailLine[] =>
    (texts.length > 0 ? texts : [otherwise]).map((text, at) => [at === 0 ? label : "", text]);
  const lines: DetailLine[] = [
    ["Name", name],
    ...each("Tags", group.tags, ""),
    ...each("In", described("in"), "nothing"),
    ...each("Out", described("out"), "not limited"),
    ...nics.length > 0 ? [] : each("VMs", [], status && missing.length === 0 ? "none" : "unknown"),
    ...[
      ...new Precedence([group]).warnings(name),
      ...nics.map(({ problem }) => problem),
      missing.length > 0 && `no answer from ${missing.join(", ")}`,
    ]
      .flatMap((text): DetailLine[] => text ? [["Warning", text, "yellow"]] : []),
  ];
  const view = { name: () => name, record: () => ({ ...group, status: status ?? null }) };
  await printer.one(view, group, async () => {
    const table = await printer.table(
      {
        columns: [
          { heading: "VM", text: (nic) => nic.name },
          { heading: "MAC", text: ({ mac }) => mac },
          { heading: "NETWORK", text: ({ network, bridge }) => network || bridge },
          { heading: "FROM", text: ({ groups }) => groups.find((one) => one.name === name)?.origin ?? "-" },
          { heading: "STATE", text: ({ state }) => state },
        ],
      },
      nics,
      INDENT,
    );
    return renderDetails(
      [{ lines }, nics.length > 0 ? { heading: "VMs", table } : {}],
      printer.terminal.colours,
    );
  });
  return ExitCode.ok;
}

function edited(old: Content, input: Input): BodyOf<"PUT /firewalls/{name}"> {
  const lacking = (quoted: string): string => `the group has no ${quoted}; see virtx firewall get`;
  const rules = DIRECTIONS.flatMap((way) => {
    // The server keeps descriptions.
    const had = allRules(old).filter(({ direction }) => direction === way).map((
      { description: _, ...rule },
    ) => rule);
    return editedList(input, way, had, { parse: (text) => parseRule(way, text), keyOf: ruleKey, lacking });
  });
  return {
    ...ruleLists(rules, old),
    tags: editedList(input, "tag", old.tags, { parse: String, keyOf: String, lacking }),
  };
}
