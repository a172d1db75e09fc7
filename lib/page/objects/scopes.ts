// SPDX-License-Identifier: GPL-2.0-or-later
import { readableScopeText } from "../../model/access/scope_text.ts";
import type { VmAmounts, VmScope } from "../../model/access/vm_scope.ts";
import { cluster } from "../live/store.ts";
import { flags } from "../parts/flags.ts";
import type { FieldSpec } from "../parts/form_field.tsx";
import { countIn, itemsOf, orNone, parsed, sizeFlag, sizeIn, uuidOf } from "./values.ts";
import { ChipsField } from "../widgets/chips.tsx";
import { SizeField } from "../widgets/units.tsx";
import { TagField } from "../widgets/vms.tsx";
import { FirewallsField, NetworksField } from "./grant_fields.tsx";
import { ANY, storedScope } from "../../model/access/scope_defaults.ts";
import { GRANT_RULE, grantedFirewalls, parseGrant } from "../../model/access/network_grant.ts";
import { linesOf } from "../parts/tags.tsx";

/** The scope and quotas of a token or an SSO group, by the names of their flags. */
type Texts =
  & Record<"vms" | "custom" | "host" | "net" | "firewall" | `max-${keyof VmAmounts}`, string>
  & Record<"private" | "file-restore" | "anyBridge", boolean>;

export const ROLE_OPTIONS = [
  ["viewer", "Viewer: reads"],
  ["operator", "Operator: manages VMs"],
  ["admin", "Admin: manages everything"],
] as const;

export function scopeValues(stored?: VmScope): Texts {
  const scope = stored ?? storedScope({}, "operator");
  const { name = "", custom, hosts = [], limits = {} } = scope;
  return {
    "private": scope.private ?? false,
    "file-restore": scope.file_restore ?? false,
    "anyBridge": !scope.networks,
    "net": scope.networks?.join("\n") ?? "",
    "firewall": grantedFirewalls(scope)?.join(", ") ?? "any",
    "vms": name,
    "custom": custom ? `${custom.name}=${custom.value}` : "",
    "host": hosts.map((uuid) => cluster.hosts.get(uuid)?.name ?? uuid).join(", "),
    "max-vms": `${limits.vms ?? ""}`,
    "max-vcpus": `${limits.vcpus ?? ""}`,
    "max-memory": sizeFlag(limits.memory),
    "max-disk": sizeFlag(limits.disk),
  };
}

export function scopeFields(
  { role, private: isPrivate, anyBridge, ...values }: Texts & { readonly role: string },
): readonly FieldSpec<Texts>[] {
  const host = {
    key: "host",
    label: "Only on these hosts",
    placeholder: "All",
    isHalf: true,
    widget: ChipsField,
    suggestions: cluster.hostsByName.map(({ name }) => name),
  } as const;
  const quota = { placeholder: "Unlimited", isHalf: true };
  const hidden = {
    key: "private",
    label: "Hide all other VMs",
    hint: "They appear in no list, event, metric or message.",
  } as const;
  const selection = [
    {
      key: "custom",
      label: "Only VMs with this tag",
      isHalf: true,
      widget: TagField,
      hint: "Such as team=blue. New VMs get it.",
    },
    { key: "vms", label: "Only VMs with this name", isHalf: true, hint: "Such as web*" },
  ] as const;
  const networks = {
    key: "net",
    label: "Networks and bridges",
    widget: NetworksField,
    placeholder: "None",
    hint: "Such as lan, bridge=br1 or bridge=br0,vlan=20. A bridge has no VM firewall.",
  } as const;
  const grants = [
    ...anyBridge ? [] : [networks],
    { key: "anyBridge", label: "Allow every bridge", hint: "That includes the hosts' own LAN." },
    {
      key: "firewall",
      label: "Only these firewall groups",
      widget: FirewallsField,
      placeholder: "None",
    },
    {
      key: "file-restore",
      label: "Allow file restores",
      hint: "The hosts open its backups with libguestfs, as root.",
    },
  ] as const;
  const hasSelection = values.custom || values.vms || values.host;
  // A private viewer sees what it is granted.
  const seen = grants.filter(({ key }) => key !== "file-restore");
  if (role === "admin") return [];
  if (role === "viewer") {
    return [host, ...selection, ...hasSelection ? [hidden, ...isPrivate ? seen : []] : []];
  }
  return [
    host,
    ...selection,
    { key: "max-vms", label: "VM quota", ...quota },
    { key: "max-vcpus", label: "vCPU quota", ...quota },
    { key: "max-memory", label: "Memory quota", ...quota, widget: SizeField },
    { key: "max-disk", label: "Disk quota", ...quota, widget: SizeField },
    ...hasSelection ? [hidden, ...grants] : [],
  ];
}

/** Reads the fields that the role has. */
export function scopeOf(
  values: Texts & { readonly role: string },
): { readonly scope: VmScope | undefined; readonly words: readonly string[] } {
  const fields = scopeFields(values);
  const { anyBridge, ...v }: Partial<Texts> = Object.fromEntries(
    fields.flatMap(({ key }) => values[key] ? [[key, values[key]]] : []),
  );
  const shows = (field: keyof Texts): boolean => fields.some(({ key }) => key === field);
  const unlessEmpty = <T extends object>(all: T): T | undefined =>
    Object.values(all).some((one) => one !== undefined) ? all : undefined;
  const scope = unlessEmpty({
    name: v.vms,
    custom: parsed(v, "custom", (text) => {
      const at = text.indexOf("=");
      if (at < 1) throw new Error("Must be like team=blue");
      return { name: text.slice(0, at), value: text.slice(at + 1) };
    }),
    hosts: parsed(v, "host", (text) => itemsOf(text).map((ref) => uuidOf(ref, "host"))),
    limits: unlessEmpty({
      vms: countIn(v, "max-vms"),
      vcpus: countIn(v, "max-vcpus"),
      memory: sizeIn(v, "max-memory"),
      disk: sizeIn(v, "max-disk"),
    }),
    private: shows("private") ? values.private : undefined,
    networks: anyBridge ? [ANY] : shows("net") ? parsed(values, "net", grantsIn) : undefined,
    firewalls: parsed(v, "firewall", itemsOf)?.filter((group) => group !== "none").map((group) =>
      group === "any" ? ANY : group
    ),
    file_restore: v["file-restore"],
  });
  return {
    scope,
    words: flags({
      role: values.role,
      ...v,
      host: parsed(v, "host", itemsOf),
      "no-private": scope?.private === false,
      net: anyBridge ? "any" : orNone(scope?.networks),
      firewall: parsed(v, "firewall", itemsOf),
      "file-restore": scope?.file_restore && "yes",
    }),
  };
}

function grantsIn(text: string): readonly string[] {
  const grants = linesOf(text);
  if (grants.every(parseGrant)) return grants;
  throw new Error(`Each ${GRANT_RULE}`);
}

export function scopeWords(scope: VmScope = {}): string {
  return readableScopeText(scope, (uuid) => cluster.hostName(uuid)) || "the whole cluster";
}
