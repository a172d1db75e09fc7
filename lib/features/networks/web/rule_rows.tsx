// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useJson } from "../../../page/live/answers.ts";
import { Check, Field, type FieldProps } from "../../../page/parts/forms.tsx";
import type { Choices } from "../../../page/parts/pool_choices.ts";
import { RowsField } from "../../../page/widgets/rows.tsx";
import { TagField } from "../../../page/widgets/vms.tsx";
import { type Direction, PROTOCOLS } from "../schema/rule_terms.ts";
import { hasPorts, lineOf, NEW_RULE, PEER_KINDS, rowOf } from "./rule_row.ts";

const ACTIONS: Choices = [["allow", "Allow"], ["drop", "Drop"], ["reject", "Reject"]];

export const PROTOCOL_CHOICES: Choices = PROTOCOLS.map((name) => [
  name,
  name === "any" ? "Any" : name.toUpperCase(),
]);

/** Its value has one rule on each line, as --in and --out take them. @param props.group its own name */
export function RulesField(
  { direction, group, ...props }: FieldProps & { readonly direction: Direction; readonly group: string },
): JSX.Element {
  const namesIn = (list?: { readonly items: readonly { readonly name: string }[] }): readonly string[] =>
    list?.items.map(({ name }) => name) ?? [];
  const names: Readonly<Record<string, readonly string[]>> = {
    network: namesIn(useJson("GET /networks", {}).value),
    group: [group, ...namesIn(useJson("GET /firewalls", {}).value)],
    set: namesIn(useJson("GET /address-sets", {}).value),
  };
  const isInbound = direction === "in";
  return (
    <RowsField
      {...props}
      noun={isInbound ? "inbound rule" : "outbound rule"}
      parse={rowOf}
      format={lineOf}
      blank={NEW_RULE}
    >
      {(row, change) => {
        const control = (key: Exclude<keyof typeof row, "log">): Pick<FieldProps, "value" | "set"> => ({
          value: row[key],
          set: (value) => change({ [key]: value }),
        });
        const known = names[row.kind];
        return (
          <>
            <Field label="Action" options={ACTIONS} {...control("action")} />
            <Field label="Protocol" options={PROTOCOL_CHOICES} {...control("protocol")} />
            {hasPorts(row.protocol) && <Field label="Ports" placeholder="All" {...control("ports")} />}
            <Field
              label={isInbound ? "From" : "To"}
              options={Object.entries(PEER_KINDS)}
              value={row.kind}
              set={(kind) => change({ kind, peer: "" })}
            />
            {row.kind === "address" && (
              <Field
                label="Address"
                placeholder="10.0.0.0/8"
                {...control("peer")}
              />
            )}
            {row.kind === "tag" && <TagField label="Tag" {...control("peer")} />}
            {known && (
              <Field
                label="Which"
                options={[...new Set(["", ...known, row.peer])].map((name) => [name, name || "Choose…"])}
                {...control("peer")}
              />
            )}
            <Field label="Comment" {...control("description")} />
            <Check value={row.log} set={(log) => change({ log })}>Log</Check>
          </>
        );
      }}
    </RowsField>
  );
}
