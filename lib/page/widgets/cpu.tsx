// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useJson } from "../live/answers.ts";
import { Field, type FieldProps } from "../parts/forms.tsx";
import { Group, useControls } from "./group.tsx";

const CPU_MODES: ReadonlyMap<string, string> = new Map([
  ["host-model", "Like its host's CPU"],
  ["host-passthrough", "Exactly its host's CPU. It only migrates to identical hosts."],
  ["cluster", "The best that all hosts have, so it can migrate to any of them."],
  ["maximum", "All that the hypervisor offers"],
]);

/** No CPU model has a space in its name. */
const NAMED = " named";

/** Its value is that of --cpu-model. */
export function CpuModelField(props: FieldProps): JSX.Element {
  const isNamed = !CPU_MODES.has(props.value);
  const common = useJson("GET /placement/cpu", isNamed ? {} : undefined).value?.model;
  return (
    <div class="stack">
      <Field
        label={props.label}
        options={[...CPU_MODES.keys().map((mode) => [mode, mode] as const), [NAMED, "A named model…"]]}
        hint={CPU_MODES.get(props.value)}
        problem={isNamed ? undefined : props.problem}
        value={isNamed ? NAMED : props.value}
        set={(mode) => props.set(mode === NAMED ? "qemu64" : mode)}
      />
      {isNamed && (
        <Field
          {...props}
          label="CPU model"
          hint={common && `All hosts have ${common}.`}
          suggestions={common ? [common] : []}
        />
      )}
    </div>
  );
}

const TOPOLOGY = {
  nodes: "NUMA nodes",
  sockets: "Sockets per node",
  cores: "Cores per socket",
  threads: "Threads per core",
} as const;

/** Its value is like "nodes=1,sockets=2,cores=4,threads=2". */
export function TopologyField(props: FieldProps): JSX.Element {
  const [counts, enter] = useControls<Readonly<Record<string, string>>>(
    props,
    (text) => Object.fromEntries(text.split(",").map((pair) => pair.split("="))),
    (counts) => Object.entries(counts).map((pair) => pair.join("=")).join(),
  );
  return (
    <Group {...props}>
      <div class="controls">
        {Object.entries(TOPOLOGY).map(([key, label]) => (
          <Field
            key={key}
            label={label}
            type="number"
            value={counts[key] ?? ""}
            set={(count) => enter({ ...counts, [key]: count })}
          />
        ))}
      </div>
    </Group>
  );
}
