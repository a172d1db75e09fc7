// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount, counted } from "../../cli/output/human.ts";
import { scopeText } from "../../model/access/scope_text.ts";
import { selectionOf } from "../../model/access/vm_scope.ts";
import { useAnswer } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import type { Operation, VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Card, Heading } from "../parts/basics.tsx";
import type { WithFeatures } from "../parts/feature.ts";
import { QuotaMeters } from "../parts/quota.tsx";
import { VmLink } from "../parts/states.tsx";
import { VmState } from "../parts/vm_state.tsx";
import { CreateButton, FirstVm, LatestOperations } from "./home_parts.tsx";
import { Problems, vmConcerns } from "./problems.tsx";
import { ownProblems } from "../live/problems.ts";

const VMS_MAX = 12;
/** With a disk quota, the hosts of all the team's VMs are asked. */
const QUOTA_MS = 60_000;
/** So that a batch of operations does not have it measured for each. */
const SETTLE_MS = 300;

/** The first screen of a user whose scope is a team's VMs: their quota, their problems and the VMs. */
export function TeamScreen({ features }: WithFeatures): JSX.Element {
  const { name: user, scope = {} } = cluster.link.user ?? {};
  const vms = cluster.vmsByName.filter((vm) => cluster.isOwn(vm));
  const own = new Set(vms.map(({ uuid }) => uuid));
  const isOwn = ({ vm, by }: Operation): boolean => own.has(vm) || by === user;
  const concerns = vmConcerns(Map.groupBy(vms, ({ runstate }) => runstate));
  const lastChange = cluster.latest.reduce((time, one) => isOwn(one) ? Math.max(time, one.ended) : time, 0);
  const quota = useAnswer([vms.length, lastChange], (signal) => ask("GET /quota", { signal }), {
    everyMs: QUOTA_MS,
    afterMs: SETTLE_MS,
  });
  const selection = scopeText(selectionOf(scope), (uuid) => cluster.hostName(uuid));
  return (
    <>
      <Heading title="Overview" beside={<span class="muted">{selection}</span>}>
        <CreateButton />
      </Heading>
      <Card title="Quota">
        <QuotaMeters answer={quota} />
      </Card>
      <Problems problems={ownProblems()} concerns={concerns} />
      {vms.length === 0 && cluster.may("operator")
        ? <FirstVm offers={features.flatMap(({ newVmOffers = [] }) => newVmOffers)} />
        : (
          <Card
            title="Your VMs"
            more={<a href="/ui/vms">{vms.length > VMS_MAX ? `All ${vms.length} VMs` : "Show the list"}</a>}
          >
            <ul class="lines">
              {vms.slice(0, VMS_MAX).map((vm) => <VmLine key={vm.uuid} vm={vm} />)}
              {vms.length === 0 && <li class="muted">Your team has none.</li>}
            </ul>
          </Card>
        )}
      <LatestOperations isShown={isOwn} />
    </>
  );
}

function VmLine({ vm }: { readonly vm: VmRow }): JSX.Element {
  return (
    <li>
      <p>
        <VmLink uuid={vm.uuid} />
      </p>
      <span class="muted">
        {counted(vm.vcpus ?? 0, "vCPU")}
        {!!vm.memory && ` · ${amount(vm.memory)}`}
      </span>
      <VmState vm={vm} />
    </li>
  );
}
