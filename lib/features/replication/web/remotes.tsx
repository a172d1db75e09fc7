// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { counted } from "../../../cli/output/human.ts";
import { formatSize } from "../../../cli/output/units.ts";
import type { Remote } from "../../../model/api.gen.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { call, readObject } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { cluster } from "../../../page/live/store.ts";
import { confirmed, dateText, showSecret, twoLines } from "../../../page/objects/common.tsx";
import { filePools } from "../../../page/objects/pools.tsx";
import { countIn, invalid, NAME, parsed, sizeFlag, sizeIn } from "../../../page/objects/values.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { Badge } from "../../../page/parts/states.tsx";
import { SizeField } from "../../../page/widgets/units.tsx";
import { selectionText } from "../client/replicas.ts";
import { formatBitrate, parseBitrate } from "../model/bitrate.ts";
import { promoteAll, switchAllOver } from "./whole_site.ts";
import { advised } from "../../../page/parts/advice.tsx";

interface StoredRemote extends Pick<Remote, "host" | "pool" | "quota" | "bitrate"> {
  readonly peer?: { readonly address: string };
  readonly trashDays?: number;
  readonly acceptsMemory?: boolean;
  readonly share?: Remote["share"];
  readonly selections?: Remote["selections"];
}

const TRUST = "Each cluster can then keep replicas in the other, and start them there by a switchover.";
const REMOTE_NAME = { ...NAME, isHalf: false, hint: "What this cluster calls the other one" } as const;
const QUOTA = {
  key: "quota",
  label: "Quota for its replicas",
  placeholder: "None",
  isHalf: true,
  widget: SizeField,
} as const;
const POOL = { key: "pool", label: "Pool for its replicas", isHalf: true } as const;
const TRASH = {
  key: "trashdays",
  label: "Trash in days",
  placeholder: "None",
  hint:
    "Keeps what it deletes or overwrites of its replicas. It can then not switch VMs over to this cluster.",
} as const;
const OWN_ADDRESS = {
  label: "Address of this cluster",
  placeholder: "As its hosts use it",
  isAdvanced: true,
} as const;

export const INVITE_REMOTE: Offer = {
  label: "Invite a server",
  may: "admin",
  needsSecured: true,
  run: invite,
};
export const ADD_REMOTE: Offer = {
  label: "Accept an invitation",
  may: "admin",
  needsSecured: true,
  run: add,
};

export function Remotes(): JSX.Element {
  const { value, error } = useListed("GET /remotes", {});
  return (
    <List
      title="Remotes"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      empty="No remotes yet. Invite the other server or cluster here, and accept the invitation there."
      columns={[
        ["Name", ({ name, address }) => twoLines(name, address)],
        ["State", ({ state, error, downuntil }) =>
          twoLines(
            <Badge tone={state === "online" ? "good" : state === "invited" ? "off" : "bad"} text={state} />,
            downuntil ? `Confirmed down until ${dateText(downuntil)}` : advised(error),
          )],
        ["Sends", ({ sending, selections, bitrate }) =>
          twoLines(
            counted(sending, "VM") + (bitrate ? `, at up to ${formatBitrate(bitrate)}` : ""),
            selections.map((one) => `Selector ${selectionText(one, hostName)}`).join("; "),
          )],
        ["Keeps here", ({ receiving, quota, pool, trashdays }) =>
          twoLines(
            counted(receiving, "replica") +
              (trashdays ? `, with a trash of ${counted(trashdays, "day")}` : ""),
            quota ? `Up to ${formatSize(quota)} in ${pool}` : `In ${pool}`,
          )],
        ["Served by", ({ host }) => hostName(host)],
        !!value?.items.some(({ share, peershare }) => share ?? peershare) &&
        ["Sharing", ({ share, peershare }) =>
          twoLines(
            share ? `Its users: up to ${share} here` : "Not shared with it",
            peershare && `Ours: up to ${peershare} there`,
          )],
      ]}
      actions={[INVITE_REMOTE, ADD_REMOTE]}
      rowActions={(remote) => [
        {
          label: "Switch all over",
          may: remote.sending > 0 && remote.state === "online" && "admin",
          run: () => switchAllOver(remote),
        },
        {
          label: "Promote all",
          may: remote.receiving > 0 && "admin",
          isDangerous: true,
          run: () => promoteAll(remote),
        },
        confirmed("Confirm down", remote.name, {
          may: remote.state === "unreachable" && remote.sending > 0 && "admin",
          confirmWith: remote.name,
          skipsDryRun: true,
          call: call("POST /remotes/{name}/confirm-down", { name: remote.name }),
          words: ["remote", "confirm-down", remote.name, "--yes"],
          effects: [
            "For an hour, or until it is back, VMs start without its answer. One whose replica was promoted there runs twice.",
          ],
          done: `VMs start without the answer of ${remote.name}.`,
        }),
        {
          label: "Edit",
          may: "admin",
          run: () => edit(remote),
        },
        { label: "Share", may: remote.state !== "invited" && "admin", run: () => share(remote) },
        {
          label: "Remove selector",
          may: remote.selections.length > 0 && "admin",
          run: () => removeSelector(remote),
        },
        { label: "Fence device", may: remote.hosts.length > 0 && "admin", run: () => setFence(remote) },
        { label: "Delete", may: "admin", isDangerous: true, run: () => remove(remote) },
      ]}
    />
  );
}

async function invite(): Promise<void> {
  const options = await filePools(SHARED_ROOT);
  showForm({
    title: "Invite a server",
    action: "Invite",
    initial: { name: "", quota: "", pool: SHARED_ROOT, trashdays: "", address: "" },
    fields: () => [REMOTE_NAME, QUOTA, { ...POOL, options }, TRASH, { ...OWN_ADDRESS, key: "address" }],
    plan({ name, quota, pool, address, ...typed }) {
      const trashdays = countIn(typed, "trashdays");
      const body = { quota: sizeIn({ quota }, "quota"), pool, trashdays, address: address || undefined };
      return {
        call: call("POST /remotes/{name}/invitation", { name, body }),
        words: ["remote", "invite", name, ...flags({ quota, pool, trash: daysFlag(trashdays), address })],
        effects: ["You get a command for the other cluster, which works once and for an hour.", TRUST],
        done: "",
      };
    },
    after({ result: { token, address } }) {
      const [own] = cluster.hosts.values();
      const advice =
        "On the other server, paste it under Hosts, Add a server, Accept an invitation. Or run it there.";
      showSecret("Invitation", `virtx remote add ${own?.name ?? "site"} ${token} ${address}`, advice);
    },
  });
}

async function add(): Promise<void> {
  const options = await filePools(SHARED_ROOT);
  showForm({
    title: "Accept an invitation",
    action: "Add remote",
    initial: { token: "", name: "", quota: "", pool: SHARED_ROOT, trashdays: "", ownaddress: "" },
    fields: () => [
      {
        key: "token",
        label: "Invitation",
        rows: 3,
        isRequired: true,
        hint: "The command that the other cluster has shown",
      },
      REMOTE_NAME,
      QUOTA,
      { ...POOL, options },
      TRASH,
      { ...OWN_ADDRESS, key: "ownaddress" },
    ],
    plan({ token: pasted, name, quota, pool, ownaddress, trashdays }) {
      const [, token, address] = /(vxr_\S+)\s+(\S+)/.exec(pasted) ?? [];
      if (!token || !address) throw invalid("token", "It must have a token and an address");
      const body = {
        token,
        address,
        quota: sizeIn({ quota }, "quota"),
        pool,
        trashdays: countIn({ trashdays }, "trashdays"),
        ownaddress: ownaddress || undefined,
      };
      return {
        call: call("POST /remotes/{name}", { name, body }),
        words: [
          "remote",
          "add",
          name,
          "TOKEN",
          address,
          ...flags({ quota, pool, trash: daysFlag(body.trashdays), "own-address": ownaddress }),
        ],
        effects: [TRUST],
        done: `Remote ${name} was added.`,
      };
    },
  });
}

async function edit({ name }: Remote): Promise<void> {
  const { spec, etag } = await readObject<StoredRemote>("GET /objects/remotes/{name}", name);
  const old = { ...spec, address: spec.peer?.address ?? "" };
  const options = await filePools(old.pool);
  const hosts = Array.from(cluster.hosts.values(), (host) => [host.uuid, host.name] as const);
  showForm({
    title: `Edit remote ${name}`,
    action: "Save",
    initial: {
      quota: sizeFlag(old.quota || undefined),
      bandwidth: old.bitrate ? formatBitrate(old.bitrate) : "",
      pool: old.pool,
      trashdays: String(old.trashDays ?? ""),
      acceptsmemory: old.acceptsMemory ?? false,
      address: old.address,
      host: old.host,
    },
    fields: () => [
      QUOTA,
      { ...POOL, options },
      old.address !== "" && { key: "address", label: "Its address", isRequired: true, isHalf: true },
      { key: "host", label: "Served by", isHalf: true, options: hosts },
      {
        key: "bandwidth",
        label: "Bandwidth",
        placeholder: "Unlimited",
        hint: "For all VMs that are sent to it, such as 20Mbit",
      },
      TRASH,
      { key: "acceptsmemory", label: "Let it move guests here with their memory" },
    ],
    plan({ quota, bandwidth: typed, pool, address, host, trashdays: days, ...chosen }) {
      const acceptsmemory = chosen.acceptsmemory === !!old.acceptsMemory ? undefined : chosen.acceptsmemory;
      const trashdays = countIn({ trashdays: days }, "trashdays", old.trashDays && 0);
      const bandwidth = typed || (old.bitrate ? "0" : undefined);
      const bitrate = parsed({ bandwidth: bandwidth ?? "0" }, "bandwidth", parseBitrate);
      const body = { quota: sizeIn({ quota }, "quota", 0), pool, address: address || undefined, host };
      return {
        call: call(
          "PUT /remotes/{name}",
          { name, body: { ...body, trashdays, acceptsmemory, ...bandwidth && { bitrate } } },
          etag,
        ),
        words: [
          "remote",
          "update",
          name,
          ...flags({ ...body, bandwidth, quota: quota || "0", trash: daysFlag(trashdays) }),
          ...acceptsmemory === undefined ? [] : ["--accept-memory", acceptsmemory ? "yes" : "no"],
        ],
        effects: [
          acceptsmemory &&
          `QEMU in this cluster then loads data that ${name} has made. Only allow that if you trust it.`,
          host !== old.host && `${name} has to be told the address of that host.`,
          trashdays !== undefined && trashdays < (old.trashDays ?? 0) &&
          "What is older in its trash is deleted permanently.",
        ],
        done: `Remote ${name} was saved.`,
      };
    },
  });
}

async function share({ name }: Remote): Promise<void> {
  const { spec, etag } = await readObject<StoredRemote>("GET /objects/remotes/{name}", name);
  showForm({
    title: `Share this cluster with ${name}`,
    action: "Save",
    initial: { share: spec.share ?? "none" as NonNullable<Remote["share"]> | "none" },
    fields: () => [{
      key: "share",
      label: "Highest role of its users",
      options: [["none", "Not shared"], ["viewer", "Viewer"], ["operator", "Operator"], ["admin", "Admin"]],
    }],
    plan: ({ share }) => ({
      call: call("PUT /remotes/{name}", { name, body: { share } }, etag),
      words: ["remote", "update", name, ...flags({ share })],
      effects: share === "none"
        ? [`The users of ${name} are signed out here, and see nothing of this cluster.`]
        : [
          `The users of ${name} see this cluster's VMs and problems, and sign in here with one click.`,
          `Whoever breaks into ${name} gets the role ${share} here too.`,
        ],
      done: `Remote ${name} was saved.`,
    }),
  });
}

function daysFlag(days: number | undefined): string | undefined {
  return days === undefined ? undefined : `${days}d`;
}

function hostName(uuid: string): string {
  return cluster.hosts.get(uuid)?.name ?? uuid;
}

async function removeSelector({ name }: Remote): Promise<void> {
  const { spec: { selections = [] }, etag } = await readObject<StoredRemote>(
    "GET /objects/remotes/{name}",
    name,
  );
  const selectors = new Map(selections.map((one) => [selectionText(one, hostName), one.selector]));
  const texts = [...selectors.keys()];
  showForm({
    title: `Remove a selector of ${name}`,
    action: "Remove",
    initial: { selector: texts[0] ?? "" },
    fields: () => [{
      key: "selector",
      label: "Selector",
      options: texts.map((text) => [text, text] as const),
    }],
    plan: ({ selector }) => ({
      call: call("PUT /remotes/{name}", { name, body: { deselect: selectors.get(selector) } }, etag),
      words: ["remote", "update", name, ...flags({ "remove-selector": selector })],
      effects: ["VMs that match it later are not replicated. Those that are replicated stay so."],
      done: "The selector was removed.",
    }),
  });
}

function setFence({ name, hosts }: Remote): void {
  const options = hosts.map((host) =>
    [host.name, host.fenced ? `${host.name} (has a device)` : host.name] as const
  );
  showForm({
    title: `Fence device at ${name}`,
    action: "Save",
    initial: { host: hosts[0]?.name ?? "", address: "", user: "", password: "", fingerprint: "", system: "" },
    fields: ({ address }) => [
      { key: "host", label: "Host", isHalf: true, options },
      { key: "address", label: "Address", isHalf: true, placeholder: "redfish://bmc1 or ipmi://bmc1" },
      address !== "" && { key: "user", label: "User", isRequired: true, isHalf: true },
      address !== "" &&
      { key: "password", label: "Password", type: "password", isRequired: true, isHalf: true },
      address.startsWith("redfish") && { key: "fingerprint", label: "Certificate fingerprint" },
      address !== "" &&
      { key: "system", label: "System UUID", placeholder: "That of the host", isAdvanced: true },
    ],
    plan({ host, address, user, password, fingerprint, system }) {
      const given = {
        host,
        user: user || undefined,
        fingerprint: fingerprint || undefined,
        system: system || undefined,
      };
      return {
        call: call("PUT /remotes/{name}/fence-device", { name, body: { ...given, address, password } }),
        words: ["remote", "fence", name, address || "none", ...flags(given)],
        effects: [
          address ? `A promotion can then power ${host} off.` : `${host} is left without a fence device.`,
        ],
        done: "The fence device was saved.",
      };
    },
  });
}

function remove({ name, sending, receiving }: Remote): void {
  showForm({
    title: `Delete remote ${name}?`,
    action: "Delete",
    isDangerous: true,
    initial: { force: false },
    fields: () => [sending + receiving > 0 && { key: "force", label: "Although VMs are replicated" }],
    plan: ({ force }) => ({
      call: call("DELETE /remotes/{name}", { name, query: { force } }),
      words: ["remote", "delete", name, ...flags({ force })],
      effects: [
        "Its key is revoked.",
        force &&
        "Its replicas here stay. VMs that were replicated to it cannot start until you delete their replicas.",
      ],
      done: `Remote ${name} was deleted.`,
    }),
  });
}
