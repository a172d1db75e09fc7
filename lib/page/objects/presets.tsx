// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { checkPreset } from "../../cli/definition/preset.ts";
import type { DefaultsPreset } from "../../model/api.gen.ts";
import { ask } from "../live/api.ts";
import { call, readTagged } from "../live/calls.ts";
import { useListed } from "../live/listed.ts";
import { escaped, flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { List, type Offer } from "../parts/list.tsx";
import { linesOf } from "../parts/tags.tsx";
import { confirmed, unlessTaken } from "./common.tsx";
import { NAME } from "./values.ts";
import { keyedNet } from "../../cli/definition/flag_values.ts";
import { hostChoices } from "../parts/host_choices.ts";
import { Field, type FieldProps } from "../parts/forms.tsx";
import { networkTitle, networkWord, useNetworks } from "../parts/network_choices.ts";
import { RowsField } from "../widgets/rows.tsx";
import { SizeField } from "../widgets/units.tsx";

export const ADD_PRESET: Offer = { label: "Add preset", may: "admin", run: () => edit() };

export function Presets(): JSX.Element {
  const { value, error } = useListed("GET /defaults", {});
  return (
    <List
      title="VM presets"
      rows={value?.presets}
      error={error}
      name={({ name }) => name}
      empty="No presets yet. A preset names a set of options for new VMs."
      columns={[
        ["Name", ({ name }) => name],
        ["Options", (preset) => <code>{wordsOf(preset.flags).join(" ")}</code>],
      ]}
      actions={[ADD_PRESET]}
      rowActions={({ name }) => [
        {
          label: "Edit",
          may: "admin",
          run: () => edit(name),
        },
        confirmed("Delete", `preset ${name}`, {
          isDangerous: true,
          call: call("DELETE /defaults/presets/{name}", { name }),
          words: ["preset", "delete", name],
          effects: ["VMs that were created with it do not change."],
          done: `Preset ${name} was deleted.`,
        }),
      ]}
    />
  );
}

function wordsOf(all: DefaultsPreset["flags"]): readonly string[] {
  return Object.entries(all).flatMap(([flag, values]) =>
    flags({ [flag]: values.some(Boolean) ? values : true })
  );
}

/** The first setting of a --disk or --net, and the others with their leading comma. */
function partsOf(text: string): { readonly first: string; readonly others: string } {
  const [first = ""] = text.split(/(?<!,),(?!,)/);
  return { first, others: text.slice(first.length) };
}

/** Settings that only the CLI can give a preset are kept. */
function DisksField(props: FieldProps): JSX.Element {
  return (
    <RowsField
      {...props}
      noun="disk"
      parse={(line) => {
        const { first, others } = partsOf(line);
        return /^(size=|\d)/.test(first)
          ? { size: first.replace("size=", ""), others }
          : { size: "", others: `,${line}` };
      }}
      format={({ size, others }) => size ? `size=${escaped(size)}${others}` : others.slice(1)}
      blank={{ size: "10GiB", others: "" }}
    >
      {({ size, others }, change) => (
        <SizeField
          label="Size"
          hint={others.slice(1)}
          value={size}
          set={(size) => change({ size })}
        />
      )}
    </RowsField>
  );
}

function NicsField(props: FieldProps): JSX.Element {
  const networks = (useNetworks(hostChoices()[0]?.[0]) ?? []).map((net) =>
    [networkWord(net), networkTitle(net)] as const
  );
  return (
    <RowsField
      {...props}
      noun="NIC"
      parse={(line) => partsOf(keyedNet(line))}
      format={({ first, others }) => first + others}
      blank={{ first: networks[0]?.[0] ?? "", others: "" }}
    >
      {({ first, others }, change) => (
        <Field
          label="Network"
          hint={others.slice(1)}
          options={[...new Map([[first, first], ...networks])]}
          value={first}
          set={(first) => change({ first })}
        />
      )}
    </RowsField>
  );
}

async function edit(old?: string): Promise<void> {
  const { value, etag } = await readTagged("GET /defaults", {});
  const { cpus = [], memory = [], disk = [], net = [], ...others } =
    value.presets.find(({ name }) => name === old)?.flags ?? {};
  showForm({
    title: old ? `Edit preset ${old}` : "Add a preset",
    action: old ? "Save" : "Add preset",
    initial: {
      name: old ?? "",
      cpus: cpus.join(),
      memory: memory.join(),
      disk: disk.join("\n"),
      net: net.join("\n"),
    },
    fields: () => [
      !old && { ...NAME, isHalf: false },
      { key: "cpus", label: "vCPUs", isHalf: true },
      { key: "memory", label: "Memory", isHalf: true, widget: SizeField },
      { key: "disk", label: "Disks", widget: DisksField },
      { key: "net", label: "NICs", widget: NicsField },
    ],
    plan({ name, ...v }) {
      // Only the CLI resolves the names of pools and images.
      const disk = linesOf(v.disk).filter((text) => !/\b(pool|image)\s*=/.test(text));
      checkPreset({ cpus: v.cpus || undefined, memory: v.memory || undefined, disk, net: linesOf(v.net) });
      const given = Object.entries(v).flatMap(([flag, text]) =>
        text.trim() ? [[flag, linesOf(text)] as const] : []
      );
      const body = { flags: { ...Object.fromEntries(given), ...others } };
      const change = call("PUT /defaults/presets/{name}", { name, body }, etag);
      return {
        call: old ? change : unlessTaken(change, name, async () => (await ask("GET /defaults")).presets),
        words: ["preset", "set", name, ...wordsOf(body.flags)],
        effects: [`New VMs with the preset ${name} get these options. Existing VMs do not change.`],
        done: `Preset ${name} was saved.`,
      };
    },
  });
}
