// SPDX-License-Identifier: GPL-2.0-or-later
/** The fields in which an administrator grants networks and firewall groups. */
import type { JSX } from "preact";
import { grantOf } from "../../model/access/network_grant.ts";
import { useJson } from "../live/answers.ts";
import type { FieldProps } from "../parts/forms.tsx";
import { useNetworks } from "../parts/network_choices.ts";
import { ChipsField } from "../widgets/chips.tsx";
import { anyHost } from "../parts/host_choices.ts";

export function NetworksField(props: FieldProps): JSX.Element {
  const grants = useNetworks(anyHost())?.map(grantOf) ?? [];
  const complete = (entry: string): string =>
    !grants.includes(entry) && grants.find((grant) => grant.endsWith(`=${entry}`)) || entry;
  return <ChipsField {...props} isByLine suggestions={grants} complete={complete} />;
}

export function FirewallsField(props: FieldProps): JSX.Element {
  const groups = useJson("GET /firewalls", {}).value?.items ?? [];
  return <ChipsField {...props} suggestions={groups.map(({ name }) => name)} />;
}
