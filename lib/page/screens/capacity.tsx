// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { amount, counted } from "../../cli/output/human.ts";
import { countOf, formatSize, sizeOf } from "../../cli/output/units.ts";
import { planText } from "../../cli/views/plan_text.ts";
import type { AddedVms } from "../../model/cluster/capacity.ts";
import { useAnswer } from "../live/answers.ts";
import { ask, messageOf } from "../live/api.ts";
import { changesMade } from "../live/listed.ts";
import { useObserved } from "../live/observable.ts";
import { cluster } from "../live/store.ts";
import { Card, Note } from "../parts/basics.tsx";
import { FoldedCommand } from "../parts/command_line.tsx";
import { flags } from "../parts/flags.ts";
import { explained } from "../parts/form_dialog.tsx";
import { Field } from "../parts/forms.tsx";
import { Badge, capitalised } from "../parts/states.tsx";
import { SizeField } from "../widgets/units.tsx";
import { advised } from "../parts/advice.tsx";
import { COUNTED_MAX, countThatFits } from "./vms_that_fit.ts";

/** A plan asks every host, so it is renewed less often than lists are. */
const PLAN_MS = 60_000;
/** A larger cluster counts the VMs that fit only on request. */
const COUNTED_HOSTS_MAX = 16;
const HOMELESS_SHOWN = 5;
const ANY_HOSTS = [["1", "Any one host (N+1)"], ["2", "Any two hosts (N+2)"], ["0", "No host"]] as const;
const NO_VMS = { count: "", vcpus: "2", memory: "4GiB" };

/** Whether all VMs would still find a host after a failure, and with more VMs. */
export function CapacityCard(): JSX.Element {
  const [lose, setLose] = useState(cluster.hosts.size > 1 ? "1" : "0");
  const [showsAll, setShowsAll] = useState(false);
  const [typed, setTyped] = useState(NO_VMS);
  const { added, mistake } = addedIn(typed);
  const lost = cluster.hosts.get(lose);
  const body = { lose: lost ? [lost.uuid] : [], loseany: lost ? 0 : Number(lose), add: added ? [added] : [] };
  const changes = useObserved(changesMade);
  const { value, error, isOutdated } = useAnswer(
    mistake === undefined ? [body, changes] : undefined,
    (signal) =>
      ask("POST /placement/plan", { body, signal }).catch((error) =>
        Promise.reject(new Error(explained(error)))
      ),
    { afterMs: 300, everyMs: PLAN_MS },
  );
  const [isCounted, setCounted] = useState(cluster.hosts.size <= COUNTED_HOSTS_MAX);
  const size = addedIn({ ...typed, count: "1" }).added;
  // If the failure itself leaves VMs without a host, the room that there is today is still worth knowing.
  const failure = value?.fits ? body : { lose: [], loseany: 0 };
  const room = useAnswer(
    isCounted && size && !added && value && !isOutdated ? [lose, size, value.fits, changes] : undefined,
    (signal) =>
      countThatFits(async (count) =>
        (await ask("POST /placement/plan", {
          body: { ...failure, add: size ? [{ ...size, count }] : [] },
          signal,
        })).fits
      ),
    { afterMs: 300 },
  );
  const entry = (key: keyof typeof NO_VMS) => ({
    value: typed[key],
    set: (text: string) => setTyped({ ...typed, [key]: text }),
  });
  const add = added && `${added.count}x(${added.vcpus}cpu,${formatSize(added.memory, "")})`;
  const homeless = Map.groupBy(value?.homeless ?? [], ({ uuid, name }) => uuid || name);
  const verdict = value && (
    <Badge tone={value.fits ? "good" : "warn"} text={value.fits ? "fits" : "does not fit"} />
  );
  return (
    <Card title="Capacity" more={verdict}>
      <div class="stack">
        {isCounted && !added && (
          <p class="answer">
            {size && room.value !== undefined && !room.isOutdated
              ? roomText(room.value, size) + conditionText(!!value?.fits, lose, lost?.name)
              : <span class="muted">{room.error ?? error ?? mistake ? "Room unknown" : "Counting…"}</span>}
          </p>
        )}
        <div class="what-if">
          {!cluster.isAlone && (
            <Field
              label="If the cluster loses"
              options={[...ANY_HOSTS, ...cluster.hostsByName.map(({ uuid, name }) => [uuid, name] as const)]}
              value={lose}
              set={setLose}
            />
          )}
          <Field
            label={cluster.isAlone ? "If it gets new VMs" : "And gets new VMs"}
            placeholder="How many"
            {...entry("count")}
          />
          <Field label="vCPUs of each" {...entry("vcpus")} />
          <SizeField label="Memory of each" {...entry("memory")} />
        </div>
        {(mistake ?? error) && <Note tone="bad">{mistake ?? error}</Note>}
        {!isCounted && (
          <p>
            <button type="button" onClick={() => setCounted(true)}>Count how many more fit</button>
          </p>
        )}
        <p aria-live="polite" aria-busy={!!isOutdated}>
          {value && (value.vms > 0 || value.unchecked.length > 0) && planText(value).join(" ")}
        </p>
        {homeless.size > 0 && (
          <ul class="steps" aria-label="VMs without a host">
            {[...homeless].slice(0, showsAll ? undefined : HOMELESS_SHOWN).map(([key, [vm]]) => (
              <li key={key}>
                <p>
                  {vm?.name}
                  <span class="hint">{advised(vm?.reason)}</span>
                </p>
                <span class="muted">{amount(vm?.memory ?? 0)}</span>
              </li>
            ))}
          </ul>
        )}
        {!showsAll && homeless.size > HOMELESS_SHOWN && (
          <p>
            <button type="button" class="link" onClick={() => setShowsAll(true)}>Show more</button>
          </p>
        )}
        <FoldedCommand words={["plan", ...flags({ lose: lost?.name ?? lose, add })]} />
      </div>
    </Card>
  );
}

function roomText(count: number, { vcpus, memory }: AddedVms): string {
  const size = `${counted(vcpus, "vCPU")} and ${amount(memory)}`;
  if (count === 0) return `No room for another VM with ${size}`;
  return `Room for ${count === COUNTED_MAX ? "at least " : ""}${counted(count, "more VM")} with ${size}`;
}

/** The failure that the count allows for. @param lose a number of hosts, unless one is named */
function conditionText(survives: boolean, lose: string, host: string | undefined): string {
  if (!survives) return ", if no host fails";
  return lose === "0" ? "" : `, if ${host ?? (lose === "1" ? "one host" : "two hosts")} must be able to fail`;
}

function addedIn(typed: typeof NO_VMS): { readonly added?: AddedVms; readonly mistake?: string } {
  try {
    const count = countOf(typed.count.trim() || undefined, "the number of VMs");
    if (!count) return {};
    const vcpus = countOf(typed.vcpus.trim(), "the number of vCPUs") ?? 1;
    return { added: { count, vcpus, memory: sizeOf(typed.memory, "the memory") ?? 0 } };
  } catch (error) {
    return { mistake: capitalised(messageOf(error)) };
  }
}
