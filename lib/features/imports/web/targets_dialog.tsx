// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { ImportCandidate, ImportEntry, ImportPlan, ImportSurvey } from "../../../model/api.gen.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { ApiError, ask } from "../../../page/live/api.ts";
import { call, type Preview } from "../../../page/live/calls.ts";
import { FormDialog } from "../../../page/parts/form_dialog.tsx";
import type { FieldSpec } from "../../../page/parts/form_field.tsx";
import { hostChoices, hostField } from "../../../page/parts/host_choices.ts";
import { networkTitle, networkWord, useNetworks } from "../../../page/parts/network_choices.ts";
import { usePoolChoices } from "../../../page/parts/pool_choices.ts";
import { listed } from "../../../std/listed.ts";
import { methodText } from "../client/plans.ts";
import { isSsh, isVsphere, NO_NETWORK } from "../model/plan.ts";

type Values = Readonly<Record<string, string | boolean>>;

/** The settings of the source that one checkbox keeps. */
const KEPT_SETTINGS = [
  {
    key: "keep_autostart",
    label: "Keep start at boot and its order",
    names: ["autostart", "start_order", "start_delay"],
  },
  { key: "keep_protection", label: "Keep deletion protection", names: ["deletion_protection"] },
  { key: "keep_tags", label: "Keep tags, by which jobs and firewalls select VMs", names: ["tags"] },
  { key: "keep_mappings", label: "Attach the matching resource mappings", names: ["mappings"] },
] as const;

interface TargetsProps {
  readonly survey: ImportSurvey;
  readonly vms: readonly ImportCandidate[];
  readonly close: () => void;
}

/** The wizard's last step: it maps networks and pools, shows the check, and starts the run. */
export function TargetsDialog(
  { survey: { source, datastores: all }, vms, close }: TargetsProps,
): JSX.Element {
  const hosts = hostChoices();
  const pools = usePoolChoices(hosts[0]?.[0], "copy");
  const targets = useNetworks(hosts[0]?.[0])?.map((one) => [networkWord(one), networkTitle(one)] as const) ??
    [];
  const networks = [...new Set(vms.flatMap((vm) => vm.networks))];
  const datastores = all.filter(({ name }) => vms.some((vm) => vm.datastores.includes(name)));
  const hasControl = isVsphere(source);
  const fields: readonly (FieldSpec<Values> | false)[] = [
    ...networks.map((name, at): FieldSpec<Values> => ({
      key: `network${at}`,
      label: `Network ${name}`,
      options: [["", "Choose…"], ...targets, [NO_NETWORK, "Leave its NICs out"]],
      isRequired: true,
    })),
    { key: "pool", label: "Default pool", options: pools },
    ...datastores.flatMap(({ name }, at): (FieldSpec<Values> | false)[] => [
      !isSsh(source) && {
        key: `mount${at}`,
        label: `Mount of ${name}`,
        issue: `datastores.${name}.mount`,
        placeholder: hasControl ? "None: download its disks" : "",
        isHalf: true,
      },
      { key: `pool${at}`, label: `Pool for ${name}`, options: [["", "The default"], ...pools], isHalf: true },
    ]),
    {
      key: "start",
      label: "Start afterwards",
      options: [["", "Those that are in use at the source"], ["all", "All"], ["none", "None"]],
    },
    ...KEPT_SETTINGS.filter(({ names }) =>
      vms.some((vm) => names.some((name) => vm.settings?.[name] !== undefined))
    )
      .map(({ key, label }) => ({ key, label })),
    { key: "keep_nic_names", label: "Keep the NIC names of Linux guests, such as ens192" },
    hostField([["", "The best for each VM"], ...hosts], { isAdvanced: true, isHalf: true }),
    { key: "cpu_model", label: "CPU model", placeholder: "host-model", isAdvanced: true, isHalf: true },
    hasControl && { key: "power_off", label: "Power off guests that do not shut down", isAdvanced: true },
    hasControl && { key: "ignore_space", label: "Import even if a pool may run full", isAdvanced: true },
    !isSsh(source) && { key: "ignore_locks", label: "Ignore lock files", isAdvanced: true },
  ];
  const switches = { keep_nic_names: false, power_off: false, ignore_space: false, ignore_locks: false };
  const initial: Values = {
    ...Object.fromEntries(fields.flatMap((field) => field ? [[field.key, ""]] : [])),
    ...Object.fromEntries(datastores.map(({ mount }, at) => [`mount${at}`, mount])),
    ...switches,
    ...Object.fromEntries(KEPT_SETTINGS.map(({ key }) => [key, true])),
    pool: SHARED_ROOT,
  };
  const planOf = (values: Values): ImportPlan => {
    const text = (key: string): string | undefined => String(values[key] ?? "") || undefined;
    const settings = ["pool", "host", "cpu_model", ...Object.keys(switches)];
    return {
      source,
      networks: Object.fromEntries(networks.map((name, at) => [name, text(`network${at}`) ?? ""])),
      datastores: Object.fromEntries(
        datastores.map(({ name }, at) => [name, { mount: text(`mount${at}`), pool: text(`pool${at}`) }]),
      ),
      defaults: Object.fromEntries(settings.map((key) => [key, values[key] || undefined])),
      vms: vms.map((vm) => entryOf(vm, values)),
    };
  };
  return (
    <FormDialog
      title="Import, step 3 of 3: networks and pools"
      action={hasControl ? "Shut down and import" : "Import"}
      initial={initial}
      fields={() => fields}
      plan={(values) => ({
        call: { preview: (signal) => preview(planOf(values), signal) },
        words: ["import", "run", "-", "--yes"],
        input: JSON.stringify(planOf(values)),
        effects: [
          hasControl && "One at a time, each original is shut down and disconnected.",
          "No original is deleted, and their disks are only read.",
        ],
        done: "The import has started.",
      })}
      after={close}
    />
  );
}

function entryOf({ name, id, uuid, settings = {} }: ImportCandidate, values: Values): ImportEntry {
  const declined = KEPT_SETTINGS.flatMap(({ key, names }): readonly string[] => values[key] ? [] : names);
  const kept = Object.entries(settings).filter(([key]) => !declined.includes(key));
  return {
    name,
    id,
    uuid,
    ...Object.fromEntries(kept),
    ...values.start && { start: values.start === "all" },
  };
}

async function preview(body: ImportPlan, signal: AbortSignal): Promise<Preview<void>> {
  const { items } = await ask("POST /imports?dry_run=true", { body, signal });
  const grouped = (textsOf: (item: typeof items[number]) => readonly string[]): readonly string[] => {
    const pairs = items.flatMap((item) => textsOf(item).map((text) => ({ name: item.name, text })));
    return [...Map.groupBy(pairs, ({ text }) => text)].map(([text, vms]) =>
      `${vms.length > 1 ? "VMs" : "VM"} ${listed(vms.map(({ name }) => name))}: ${text}`
    );
  };
  const obstacles = grouped((item) => item.obstacles);
  if (obstacles.length > 0) throw new ApiError(obstacles.join(". "));
  return {
    steps: grouped((item) => [methodText(item)]),
    warnings: grouped((item) => item.warnings),
    // The dialog closes once the run has begun, because the screen shows its progress.
    send: () =>
      new Promise((resolve, reject) => {
        const begun = (): void => resolve({ result: undefined });
        call("POST /imports", { body }).send(begun).then(begun, reject);
      }),
  };
}
