// SPDX-License-Identifier: GPL-2.0-or-later
import type { FirewallGroup } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { parseRule, type Rule, ruleText } from "./firewall_rules.ts";
import { ifUnchanged, reportChange } from "./network_change.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { type DetailLine, renderDetails } from "../../../cli/output/details.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";

type Content = Pick<FirewallGroup, "rules" | "tags">;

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
  const reply = await cluster.send("PUT /firewalls/{name}", { name, body, ...ifUnchanged(old) });
  const isOpened = texts(old.body, "out").length > 0 && texts(body, "out").length === 0;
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
      { heading: "RULES", text: ({ rules }) => `${rules.length}`, right: true },
      { heading: "TAGS", text: ({ tags }) => tags.join(", ") || "-" },
    ],
    record: (group) => ({ ...group }),
  }, (await (await cluster()).call("GET /firewalls")).items);
  return ExitCode.ok;
}

/** `firewall get`. */
export async function get({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"),
    group = await (await cluster()).call("GET /firewalls/{name}", { name });
  const each = (label: string, texts: readonly string[], otherwise: string): DetailLine[] =>
    (texts.length > 0 ? texts : [otherwise]).map((text, at) => [at === 0 ? label : "", text]);
  const lines: DetailLine[] = [
    ["Name", name],
    ...each("Tags", group.tags, ""),
    ...each("In", described(group, "in"), "nothing"),
    ...each("Out", described(group, "out"), "not limited"),
  ];
  const view = { name: () => name, record: () => ({ ...group }) };
  await printer.one(view, group, () => renderDetails([{ lines }], printer.terminal.colours));
  return ExitCode.ok;
}

function texts({ rules }: Content, direction: Rule["direction"]): readonly string[] {
  return rules.filter((rule) => rule.direction === direction).map(ruleText);
}

function described({ rules }: Content, direction: Rule["direction"]): readonly string[] {
  return rules.filter((rule) => rule.direction === direction)
    .map((rule) => ruleText(rule) + (rule.description ? ` (${sanitize(rule.description)})` : ""));
}

function edited(old: Content, input: Input): Content {
  const edit = (flag: string, had: readonly string[], normal: (text: string) => string): string[] => {
    const all = new Set(had);
    for (const text of input.strings(`remove-${flag}`)) {
      if (all.delete(normal(text))) continue;
      throw new VirtxError(
        "invalid",
        `--remove-${flag}: the group has no ${JSON.stringify(text)}; see virtx firewall get`,
      );
    }
    return [...all.union(new Set(input.strings(flag).map(normal)))];
  };
  return {
    rules: (["in", "out"] as const).flatMap((way) =>
      edit(way, texts(old, way), (text) => ruleText(parseRule(way, text))).map((text) => parseRule(way, text))
    ),
    tags: edit("tag", old.tags, String),
  };
}
