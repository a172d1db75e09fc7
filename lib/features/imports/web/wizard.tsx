// SPDX-License-Identifier: GPL-2.0-or-later
/** The wizard's first two steps: the source, and its VMs in order. The third is targets_dialog.tsx. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { ImportCandidate, ImportRecord, ImportSurvey } from "../../../model/api.gen.ts";
import { ask } from "../../../page/live/api.ts";
import { twoLines } from "../../../page/objects/common.tsx";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { showDialog } from "../../../page/parts/overlays.tsx";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { isPlainTemplate, mountedDatastores, settingsText, sizeText } from "../client/plans.ts";
import { TargetsDialog } from "./targets_dialog.tsx";
import { advised } from "../../../page/parts/advice.tsx";

export function showSourceForm(servers: readonly string[], next: (survey: ImportSurvey) => void): void {
  showForm({
    title: "Import, step 1 of 3: source",
    action: "List its VMs",
    initial: { server: servers[0] ?? "", source: "", datastores: "" },
    fields: ({ server }) => [
      {
        key: "server",
        label: "Source",
        options: [...servers.map((url) => [url, url] as const), ["", "A directory of Proxmox or VMX files"]],
        hint: "A vCenter, ESXi or Proxmox node is listed once you have added its login.",
      },
      !server && { key: "source", label: "Directory", placeholder: "/vms/ds/pve", isRequired: true },
      !server &&
      {
        key: "datastores",
        label: "Storages or other datastores",
        rows: 2,
        hint: "One NAME=/vms/ds/DIRECTORY per line.",
      },
    ],
    plan({ server, source, datastores }) {
      const pairs = datastores.split("\n").map((line) => line.trim()).filter(Boolean);
      const body = { source: server || source, datastores: mountedDatastores(pairs) };
      return {
        call: { send: async () => ({ result: await ask("POST /import-surveys", { body }) }) },
        words: ["import", "plan", body.source, ...pairs.flatMap((pair) => ["--datastore", pair])],
        effects: ["Nothing is changed yet."],
        done: "",
      };
    },
    after: ({ result }) => next(result),
  });
}

interface SelectionProps {
  readonly survey: ImportSurvey;
  readonly records: readonly ImportRecord[];
  readonly close: () => void;
}

export function VmSelection({ survey, records, close }: SelectionProps): JSX.Element {
  const [chosen, choose] = useState<readonly ImportCandidate[]>([]);
  const imported = new Set(
    records.filter(({ source, step }) => source === survey.source && step === "imported").map(({ id }) => id),
  );
  const isReady = (vm: ImportCandidate): boolean =>
    (vm.obstacles.length === 0 || isPlainTemplate(vm)) && !imported.has(vm.id);
  const checkbox = (vm: ImportCandidate): JSX.Element => (
    <label class="check">
      <input
        type="checkbox"
        checked={chosen.includes(vm)}
        disabled={!isReady(vm)}
        onChange={() => choose(chosen.includes(vm) ? chosen.filter((one) => one !== vm) : [...chosen, vm])}
      />
      {vm.name}
    </label>
  );
  const state = (vm: ImportCandidate): JSX.Element => {
    if (imported.has(vm.id)) return <Badge tone="good" text="Imported" />;
    if (!isReady(vm)) return <Badge tone="bad" text="Blocked" />;
    if (vm.settings?.template) return <Badge tone="off" text="Template" />;
    return vm.running ? <Badge tone="good" text="Running" /> : <Badge tone="off" text="Off" />;
  };
  const actions: readonly Offer[] = [
    { label: "Cancel", may: true, run: close },
    {
      label: "Select all",
      may: true,
      run: () =>
        choose([
          ...new Set([...chosen, ...survey.vms.filter((vm) => isReady(vm) && !vm.settings?.template)]),
        ]),
    },
    {
      label: "Next",
      may: chosen.length > 0,
      run: () => showDialog(() => <TargetsDialog survey={survey} vms={chosen} close={close} />),
    },
  ];
  return (
    <List
      title="Import, step 2 of 3: VMs"
      rows={survey.vms}
      name={({ name }) => name}
      id={({ id }) => id}
      empty={`There are no VMs in ${survey.source}.`}
      columns={[
        ["VM", checkbox],
        ["Order", (vm) => chosen.indexOf(vm) + 1 || ""],
        ["State", state],
        ["Hardware", (vm) => twoLines(sizeText(vm), vm.networks.join(", "))],
        ["After the import", (vm) => capitalised(settingsText(vm))],
        [
          "Obstacles",
          (vm) => [...isPlainTemplate(vm) ? [] : vm.obstacles, ...vm.warnings].map(capitalised).join(". "),
        ],
      ]}
      actions={actions}
    >
      <p class="muted">
        Select the VMs of {survey.source}{" "}
        in the order in which they should move. To override an obstacle, or to edit the settings of single
        VMs, write <a href="/manual/vms/move-in#the-plan">a plan file</a>.
      </p>
      {survey.warnings?.map((warning) => <p key={warning}>{advised(capitalised(warning))}.</p>)}
    </List>
  );
}
