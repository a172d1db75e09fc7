// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { enumName, NetModel } from "../../model/enums.ts";
import type { Net } from "../../model/vm.ts";
import { useJson } from "../live/answers.ts";
import { Note } from "../parts/basics.tsx";
import { Check, Field } from "../parts/forms.tsx";
import { networkWord } from "../parts/network_choices.ts";
import { escaped } from "../parts/flags.ts";
import { grantedFirewalls, grantedVlans, parseGrant } from "../../model/access/network_grant.ts";
import { cluster } from "../live/store.ts";

/** A NIC in a form, in the words of --net. */
export type Nic = Readonly<Record<"net" | "model" | "vlan" | "ip" | "extra_ips" | "firewall", string>>;

/** The values that remove a setting. */
const UNSET = { model: "virtio", vlan: "none", ip: "auto", extra_ips: "none", firewall: "none" } as const;

/** @param vlanid that of the VM, which a NIC has unless it has its own */
export function nicOf(net?: Net, vlanid = 0): Nic {
  return {
    net: net ? networkWord(net) : "",
    model: `${enumName(NetModel, net?.model ?? NetModel.virtio)}`,
    vlan: `${(net?.vlan ?? vlanid) || ""}`,
    ip: net?.ip ?? "",
    extra_ips: net?.extra_ips?.join(", ") ?? "",
    firewall: net?.firewall?.join("+") ?? "",
  };
}

/** The value of --net that turns `before` into `nic`. */
export function nicWord(nic: Nic, before: Nic = nicOf()): string {
  const wanted = isManaged(nic) ? { ...nic, vlan: "" } : { ...nic, ip: "", extra_ips: "", firewall: "" };
  const changed = (["model", "vlan", "ip", "extra_ips", "firewall"] as const).filter((key) =>
    wanted[key] !== before[key]
  );
  const words = { ...wanted, extra_ips: wanted.extra_ips.split(/[\s,]+/).filter(Boolean).join("+") };
  return [nic.net, ...changed.map((key) => `${key}=${escaped(words[key].trim()) || UNSET[key]}`)].join();
}

function isManaged({ net }: Nic): boolean {
  return net.startsWith("managed=");
}

/** The VLANs that the user may give a NIC; empty is untagged. Undefined if any will do. */
function vlanChoices(nic: Nic, saved: Nic | undefined): readonly string[] | undefined {
  const segment = parseGrant(nic.net);
  const granted = segment && grantedVlans(cluster.link.user?.scope ?? {}, segment);
  return granted &&
    [...new Set([...saved?.net === nic.net ? [saved.vlan] : [], ...granted.map((vlan) => `${vlan || ""}`)])];
}

/** The settings that a NIC can have on its network. */
export function NicFields(
  { nic, saved, set, tags = [] }: {
    readonly nic: Nic;
    /** As the VM has it now. */
    readonly saved?: Nic;
    readonly set: (change: Partial<Nic>) => void;
    /** The VM's, as name=value. */
    readonly tags?: readonly string[];
  },
): JSX.Element {
  const known = useJson("GET /firewalls", isManaged(nic) || tags.length > 0 ? {} : undefined).value?.items ??
    [];
  const networks = useJson("GET /networks", isManaged(nic) ? {} : undefined).value?.items ?? [];
  const implied = [
    ...known.flatMap((group) =>
      group.tags.filter((tag) => tags.includes(tag)).map((tag) => `${group.name} (tag ${tag})`)
    ),
    ...networks.flatMap(({ name, firewall }) =>
      firewall && nic.net === `managed=${name}` ? `${firewall} (network)` : []
    ),
  ].join(", ");
  const chosen = new Set(nic.firewall.split("+").filter(Boolean));
  const offered = grantedFirewalls(cluster.link.user?.scope) ?? known.map(({ name }) => name);
  const groups = [...new Set([...offered, ...chosen])];
  const vlans = vlanChoices(nic, saved);
  const grantedVlan = vlans?.includes(nic.vlan) ? undefined : vlans?.[0];
  useEffect(() => {
    if (grantedVlan !== undefined) set({ vlan: grantedVlan });
  }, [grantedVlan]);
  const toggle = (group: string): void =>
    set({ firewall: [...chosen.symmetricDifference(new Set([group]))].join("+") });
  return (
    <div class="pair whole">
      {isManaged(nic)
        ? <Field label="IP address" placeholder="Automatic" value={nic.ip} set={(ip) => set({ ip })} />
        : (
          <Field
            label="VLAN"
            placeholder="Untagged"
            {...vlans && { options: vlans.map((vlan) => [vlan, vlan || "Untagged"] as const) }}
            hint={nic.vlan &&
              "On a Linux bridge this needs libvirt 11. A managed VLAN (see Networks) does not."}
            value={nic.vlan}
            set={(vlan) => set({ vlan })}
          />
        )}
      <Field
        label="NIC model"
        options={Object.keys(NetModel).map((name) => [name, name])}
        value={nic.model}
        set={(model) => set({ model })}
      />
      {isManaged(nic) && (
        <Field
          label="Extra IPs"
          placeholder="None"
          value={nic.extra_ips}
          set={(extra_ips) => set({ extra_ips })}
        />
      )}
      {isManaged(nic) && groups.length > 0 && (
        <fieldset class="row">
          <legend>Firewall groups</legend>
          {groups.map((name) => (
            <Check key={name} value={chosen.has(name)} set={() => toggle(name)}>{name}</Check>
          ))}
        </fieldset>
      )}
      {implied && (
        <div class="whole">
          {isManaged(nic)
            ? <p class="muted">These groups apply in any case: {implied}.</p>
            : (
              <Note tone="warn">
                Firewall group {implied} cannot filter this NIC. Choose a managed network.
              </Note>
            )}
        </div>
      )}
    </div>
  );
}
