// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount, counted } from "../../cli/output/human.ts";
import { withLatestNames } from "../../client/stored_names.ts";
import type { TrashedVm } from "../../model/api.gen.ts";
import { call, useListed } from "../live/calls.ts";
import { cluster } from "../live/store.ts";
import { Ago } from "../parts/basics.tsx";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { hostChoices } from "../parts/host_choices.ts";
import { List } from "../parts/list.tsx";
import { tell } from "../parts/overlays.tsx";
import { confirmed, dateText, twoLines } from "./common.tsx";

export function Trash(): JSX.Element {
  const { value, error } = useListed("GET /trash", {});
  const emptyAll = confirmed("Empty trash", "permanently", {
    may: !!value?.items.length && "admin",
    confirmWith: "empty",
    call: call("DELETE /trash", {}),
    words: ["trash", "empty", "--all"],
    effects: ["All VMs and disks in the trash are deleted. This cannot be undone."],
    done: "",
    after: ({ result: { left } }) =>
      left[0]
        ? tell("warn", `The trash still has ${counted(left.length, "item")}: ${left[0].reason}`)
        : tell("good", "The trash is empty."),
  });
  return (
    <List
      title="Deleted VMs and disks"
      rows={value && withLatestNames(value.items, [...cluster.vms.values()]).toReversed()}
      error={error}
      name={({ name }) => name}
      id={({ id }) => id}
      empty="The trash is empty."
      columns={[
        ["Name", ({ name, damage }) => twoLines(name, damage)],
        [
          "Contents",
          ({ definition, files }) => (definition ? "VM and " : "") + counted(files.length, "file"),
        ],
        ["Size", ({ size }) => amount(size)],
        ["Deleted", ({ deleted }) => <Ago time={deleted} />],
        ["Kept until", ({ until }) => dateText(until)],
      ]}
      actions={[emptyAll]}
      rowActions={(entry) =>
        entry.busy ? [] : [
          {
            label: "Restore",
            may: cluster.mayRestore(entry.vm, { ...entry, custom: entry.custom ?? [] }),
            run: () => restore(entry),
          },
          confirmed("Delete", `${entry.name} permanently`, {
            confirmWith: entry.name,
            call: call("DELETE /trash/{uuid}", { uuid: entry.id }),
            words: ["trash", "empty", entry.id],
            effects: ["Its disks are deleted. This cannot be undone."],
            done: `${entry.name} was deleted permanently.`,
          }),
        ]}
    />
  );
}

function restore({ id, name, host: last, definition }: TrashedVm): void {
  const options = hostChoices();
  showForm({
    title: `Restore ${name}`,
    action: "Restore",
    initial: { host: cluster.answers(last) ? last : options[0]?.[0] ?? "" },
    fields: () => [definition && { key: "host", label: "Host", options }],
    plan: ({ host }) => ({
      call: call("POST /trash/{uuid}/restore", { uuid: id, body: { host } }),
      words: ["trash", "restore", id, ...flags({ host: host !== last && cluster.hostName(host) })],
      effects: ["The disks return to their paths.", definition && "The VM is defined again, and stays off."],
      done: `${name} was restored.`,
    }),
    after: ({ result }) => result.warnings.forEach((warning) => tell("warn", warning)),
  });
}
