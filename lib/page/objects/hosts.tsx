// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { HostSettings } from "../../model/cluster/host_settings.ts";
import { HostState } from "../../model/enums.ts";
import { ask } from "../live/api.ts";
import { call, readTagged, unlessMissing, useListed } from "../live/calls.ts";
import { go } from "../live/location.ts";
import type { HostRow } from "../live/messages.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { List, type Offer } from "../parts/list.tsx";
import { Badge } from "../parts/states.tsx";
import { confirmed, showSecret, twoLines, unlessTaken } from "./common.tsx";
import { changed, itemsOf, NAME, parsed } from "./values.ts";
import { overcommitOf, reserveOf } from "../../cli/changes/memory_limits.ts";

const KINDS = { pci: "PCI device", usb: "USB port", mdev: "Mediated device", directory: "Directory" };
const SOURCES = { pci: "0000:03:00.0", usb: "1-4.2", mdev: "Its UUID", directory: "/srv/media" };

export const ADD_HOST: Offer = confirmed("Add host", "to the cluster", {
  call: call("POST /cluster/invitations", {}),
  words: ["host", "invite"],
  effects: ["You get a command with which one host can join within 15 minutes."],
  done: "",
  after: ({ result: { token, address } }) =>
    showSecret(
      "Join command",
      `virtxd join ${token} ${address}`,
      "Copy virtxd to the new host, and run this there as root.",
    ),
});

export function hostOffers(host: HostRow): readonly Offer[] {
  const { uuid, name, cstate } = host;
  return [
    { label: "Edit settings", may: "admin", run: () => edit(host) },
    confirmed("Remove", `host ${name}`, {
      may: cstate !== HostState.active && "admin",
      confirmWith: name,
      call: call("DELETE /hosts/{uuid}", { uuid }),
      words: ["host", "remove", name],
      effects: ["Its certificate is revoked, so it has to join again. Nothing is deleted on the storage."],
      done: `${name} was removed.`,
      after: () => go("/ui/hosts"),
    }),
  ];
}

async function edit({ uuid, name }: HostRow): Promise<void> {
  const read = await readTagged("GET /objects/host-settings/{name}", { name: uuid }).catch(unlessMissing);
  const { tags = [], failureDomain = "", migrationAddress = "", memoryReserve, memoryOvercommit }:
    HostSettings = read?.value.spec ?? {};
  const before = {
    tags: tags.join(", "),
    failuredomain: failureDomain,
    migrationaddress: migrationAddress,
    memoryreserve: memoryReserve === undefined ? "" : `${memoryReserve}MiB`,
    memoryovercommit: `${memoryOvercommit ?? ""}`,
  };
  showForm({
    title: `Settings of ${name}`,
    action: "Save",
    initial: before,
    fields: () => [
      { key: "tags", label: "Tags", hint: "Comma-separated, such as ssd, gpu. VMs can require them." },
      { key: "failuredomain", label: "Failure domain", hint: "Shared by hosts that may fail together" },
      { key: "migrationaddress", label: "Migration address", placeholder: "Its cluster address" },
      {
        key: "memoryreserve",
        label: "Memory reserve",
        placeholder: "1 % of its memory",
        hint: "Kept free beyond what the host uses, such as 4GiB",
      },
      {
        key: "memoryovercommit",
        label: "Memory overcommit ratio",
        placeholder: "1",
        hint: "With a ratio or a reserve, the host refuses starts that do not fit.",
      },
    ],
    plan(v) {
      const edits = changed(before, v);
      const body = {
        ...edits,
        tags: parsed(edits, "tags", itemsOf),
        memoryreserve: parsed(edits, "memoryreserve", (text) => reserveOf(text, "")),
        memoryovercommit: parsed(edits, "memoryovercommit", (text) => overcommitOf(text, "")),
      };
      const given = {
        "tags": body.tags,
        "failure-domain": body.failuredomain,
        "migration-address": body.migrationaddress,
        "memory-reserve": edits.memoryreserve,
        "memory-overcommit": edits.memoryovercommit,
      };
      const words = Object.entries(given).flatMap(([flag, to]) =>
        to === undefined ? [] : [`--${flag}`, `${to}`]
      );
      return {
        call: call("PUT /hosts/{uuid}/settings", { uuid, body }, read?.etag),
        words: ["host", "set", name, ...words],
        effects: ["They apply to future placements and migrations. No VM is moved now."],
        done: `The settings of ${name} were saved.`,
      };
    },
  });
}

export function Mappings({ host }: { readonly host: HostRow }): JSX.Element {
  const { uuid } = host, { value, error } = useListed("GET /hosts/{uuid}/mappings", { uuid });
  return (
    <List
      title="Passthrough mappings"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      empty="None. A mapping names a device or directory of this host that VMs can get."
      columns={[
        ["Name", ({ name }) => name],
        ["Source", ({ kind, source }) => twoLines(source, KINDS[kind])],
        ["State", ({ problem }) =>
          twoLines(
            <Badge tone={problem ? "warn" : "good"} text={problem ? "Unavailable" : "Ready"} />,
            problem,
          )],
      ]}
      actions={[{
        label: "Add mapping",
        may: "admin",
        run: () => addMapping(host),
      }]}
      rowActions={({ name }) => [confirmed("Delete", `mapping ${name}`, {
        isDangerous: true,
        call: call("DELETE /hosts/{uuid}/mappings", { uuid, query: { name } }),
        words: ["host", "mapping", "delete", host.name, name],
        effects: [`VMs that need it can no longer start on ${host.name}. Running guests keep it.`],
        done: `Mapping ${name} was deleted.`,
      })]}
    />
  );
}

function addMapping({ uuid, name }: HostRow): void {
  const existing = async () => (await ask("GET /hosts/{uuid}/mappings", { uuid })).items;
  showForm({
    title: `Add a mapping on ${name}`,
    action: "Add mapping",
    initial: { name: "", kind: "pci" as keyof typeof KINDS, source: "" },
    fields: ({ kind }) => [
      NAME,
      { key: "kind", label: "Type", isHalf: true, options: Object.entries(KINDS) },
      { key: "source", label: "Source", isRequired: true, placeholder: SOURCES[kind] },
    ],
    plan: (body) => ({
      call: unlessTaken(call("POST /hosts/{uuid}/mappings", { uuid, body }), body.name, existing),
      words: ["host", "mapping", "set", name, body.name, body.kind, body.source],
      effects: [
        `VMs with the mapping ${body.name} get it when they start on ${name}.`,
        body.kind === "pci" && "The host loses the device meanwhile.",
        body.kind === "directory" && "Root in a guest is root in the directory.",
      ],
      done: `Mapping ${body.name} was added.`,
    }),
  });
}
