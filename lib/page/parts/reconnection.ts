// SPDX-License-Identifier: GPL-2.0-or-later
import { neededGrants, parseGrant } from "../../model/access/network_grant.ts";
import { networkOf } from "../../model/network.ts";
import type { Net, Vmdef } from "../../model/vm.ts";
import { useJson } from "../live/answers.ts";
import { cluster } from "../live/store.ts";
import { flags } from "./flags.ts";
import type { FieldSpec } from "./form_field.tsx";
import { networkTitle, segmentTitle } from "./network_choices.ts";

interface Reconnection {
  /** False if the user may have all NICs as they are. */
  readonly field: FieldSpec<{ net: string }> | false;
  readonly initial: string;
  /** The NICs for a value of the field, unless they stay, and the same as flags. */
  plan(net: string): { readonly nets?: readonly Net[]; readonly words: readonly string[] };
}

/** For forms that copy or restore a VM: a team replaces the NICs on networks that it was not granted. */
export function useReconnection({ nets, vlanid }: Vmdef): Reconnection {
  const choices = useJson("GET /launch", cluster.link.user?.scope && {}).value;
  const usable = [...choices?.networks ?? [], ...choices?.bridges ?? []];
  const foreign = nets.filter((net) =>
    choices && (choices.bridges || networkOf(net)) &&
    !neededGrants(net, vlanid).every((one) => usable.includes(one))
  );
  const options = usable.flatMap((grant) => {
    const segment = parseGrant(grant);
    return segment ? [[grant, segmentTitle(segment)] as const] : [];
  });
  return {
    field: foreign.length > 0 && {
      key: "net",
      label: "Network",
      hint: `Replaces what your team was not granted: ${foreign.map(networkTitle).join(", ")}.`,
      options: [...options, ["", "None"]],
    },
    initial: usable[0] ?? "",
    plan(net) {
      const [first] = foreign;
      if (!first) return { words: [] };
      const target = parseGrant(net);
      const added = target ? [{ ...vlanid > 0 && { vlan: 0 }, ...target, model: first.model, mac: "" }] : [];
      return {
        nets: [...nets.filter((one) => !foreign.includes(one)), ...added],
        words: flags({ "remove-net": foreign.map(({ mac }) => mac), net }),
      };
    },
  };
}
