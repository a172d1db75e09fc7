// SPDX-License-Identifier: GPL-2.0-or-later
import { useProblemsColumn } from "../../../page/parts/object_problems.tsx";
import type { JSX } from "preact";
import { call, readTagged } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import { confirmed, twoLines } from "../../../page/objects/common.tsx";
import { showForm, showReport } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { ask } from "../../../page/live/api.ts";
import { countIn, parsed, uuidOf } from "../../../page/objects/values.ts";
import { flags } from "../../../page/parts/flags.ts";
import { Badge, VmLink } from "../../../page/parts/states.tsx";
import { defaultName, listenerText, targetPorts } from "../model/forwards.ts";
import { VmField } from "../../../page/widgets/vms.tsx";
import { useAbsence } from "../../../page/live/absences.ts";
import { macOf } from "../../../cli/definition/nets.ts";
import { cluster } from "../../../page/live/store.ts";

export const ADD_FORWARD: Offer = { label: "Add port forward", may: "operator", run: () => edit() };

export function Forwards(): JSX.Element {
  const absence = useAbsence();
  const { value, error } = useListed("GET /port-forwards", {});
  const problems = useProblemsColumn<{ readonly name: string }>(({ name }) => `port-forwards/${name}`);
  return (
    <List
      title="Port forwards"
      rows={value?.items}
      error={error}
      name={({ name }) => name}
      empty="No forwards yet. A forward publishes a port of a VM on an overlay at the hosts' addresses."
      columns={[
        ["Name", ({ name }) => name],
        [
          "Port",
          ({ protocol, ports, listen }) => twoLines(`${protocol}:${ports}`, listen || "All host addresses"),
        ],
        ["VM", ({ vm, vm_name }) => vm_name ? <VmLink uuid={vm} /> : absence(vm)],
        ["VM port", targetPorts],
        [
          "Network",
          ({ network, addresses }) =>
            twoLines(network, addresses.join(", ") || <Badge tone="warn" text="No NIC" />),
        ],
        problems,
      ]}
      actions={[ADD_FORWARD]}
      rowActions={({ name, vm }) => [
        {
          label: "Edit",
          may: mayChange(vm),
          run: () => edit(name),
        },
        {
          ...confirmed("Delete", `port forward ${name}`, {
            isDangerous: true,
            call: call("DELETE /port-forwards/{name}", { name }),
            words: ["network", "forward", "delete", name],
            effects: ["The hosts accept no new connections for it, and its UDP flows end."],
            done: `Port forward ${name} was deleted.`,
          }),
          may: mayChange(vm),
        },
      ]}
    />
  );
}

function mayChange(uuid: string): boolean {
  const vm = cluster.vms.get(uuid);
  return vm ? cluster.mayOperate(vm) : cluster.may("operator");
}

async function edit(old?: string): Promise<void> {
  const read = old ? await readTagged("GET /port-forwards/{name}", { name: old }) : undefined;
  const now = read?.value;
  const isAdmin = cluster.may("admin");
  const granted = cluster.link.user?.scope && (await ask("GET /launch", {})).networks;
  const networks = (await ask("GET /networks", {})).items.filter(({ nat, forward_ports }) =>
    nat && (isAdmin || forward_ports?.length)
  )
    .map(({ name }) => name).filter((name) => granted?.includes(name) ?? true);
  if (!old && !isAdmin && networks.length === 0) {
    return showReport("Add a port forward", <p>Ask an administrator for ports that you may forward.</p>);
  }
  showForm({
    title: old ? `Edit port forward ${old}` : "Add a port forward",
    action: old ? "Save" : "Add forward",
    initial: {
      name: old ?? "",
      network: now?.network ?? networks[0] ?? "",
      protocol: now?.protocol ?? "tcp",
      ports: now?.ports ?? "",
      listen: now?.listen ?? "",
      vm: now?.vm_name ?? "",
      mac: "",
      target_port: `${now?.target_port || ""}`,
    },
    fields: () => [
      !old &&
      {
        key: "network",
        label: "Network",
        hint: "An overlay with NAT",
        isRequired: true,
        options: networks.map((name) => [name, name]),
      },
      !old && { key: "protocol", label: "Protocol", isHalf: true, options: [["tcp", "TCP"], ["udp", "UDP"]] },
      !old &&
      { key: "ports", label: "Port or range", hint: "Or a list: 80,443", isRequired: true, isHalf: true },
      { key: "vm", label: "Target VM", widget: VmField, isRequired: true, isHalf: true },
      { key: "target_port", label: "Target port", placeholder: "The same", isHalf: true },
      !old && isAdmin && {
        key: "listen",
        label: "Listen address",
        placeholder: "All host addresses",
        isHalf: true,
        isAdvanced: true,
      },
      {
        key: "mac",
        label: "MAC address of the NIC",
        placeholder: now?.mac ?? "Automatic",
        isHalf: true,
        isAdvanced: true,
      },
      !old && { key: "name", label: "Name", placeholder: "Automatic", isHalf: true, isAdvanced: true },
    ],
    plan(values) {
      const { network, protocol, listen } = values;
      const ports = values.ports.replace(/\s*,\s*/g, ",");
      const mac = macOf(values.mac).toLowerCase() || undefined;
      const name = values.name || defaultName(values);
      const target_port = values.target_port ? countIn(values, "target_port") ?? 0 : 0;
      const vm = parsed(values, "vm", (ref) => uuidOf(ref, "VM")) ?? "";
      const body = { network, protocol, ports, listen, target_port, vm, mac };
      const target = target_port || now?.target_port ? `${values.vm}:${target_port}` : values.vm;
      const options = flags({ listen: listen || undefined, name: values.name || undefined });
      return {
        call: call(
          old ? "PUT /port-forwards/{name}" : "POST /port-forwards/{name}",
          { name, body },
          read?.etag,
        ),
        words: [
          "network",
          "forward",
          ...old ? ["update", name, target] : ["create", network, `${protocol}:${ports}`, target, ...options],
          ...flags({ nic: mac }),
        ],
        effects: [
          `Every host forwards ${listenerText(values)} to ${values.vm}.`,
          "The VM's firewall groups still apply.",
        ],
        done: `Port forward ${name} was saved.`,
      };
    },
  });
}
