// SPDX-License-Identifier: GPL-2.0-or-later
/** How a VM is: its problems, its use and protection, its charts, and its console. */
import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { age, amount, counted } from "../../cli/output/human.ts";
import type { GuestInfo, Vm } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { isWindows } from "../../model/definition/os_profile.ts";
import { Firmware, Runstate } from "../../model/enums.ts";
import { reachableAddresses } from "../../model/guest.ts";
import { vcpus, waitingText } from "../../model/vm.ts";
import { type Action, ACTIONS, perform, targetsOf } from "../actions/actions.tsx";
import { useHa } from "../actions/definitions.ts";
import { setProtection } from "../actions/protection.ts";
import { useAnswer, useJson } from "../live/answers.ts";
import { request } from "../live/api.ts";
import { FIGURES_MS } from "../live/figures.ts";
import { lacksLeases, NEEDS_LEASES } from "../live/leases.ts";
import type { VmRow } from "../live/messages.ts";
import { problemsAnswer } from "../live/problems.ts";
import { cluster } from "../live/store.ts";
import { advised } from "../parts/advice.tsx";
import { Card, Note } from "../parts/basics.tsx";
import { dateText } from "../parts/dates.ts";
import { Facts } from "../parts/facts.tsx";
import type { WithSiteMap } from "../parts/feature.ts";
import { capitalised } from "../parts/states.tsx";
import { tagLinks } from "../parts/tags.tsx";
import { nicTitle } from "./form_parts.tsx";
import { Charts } from "./lazy_charts.tsx";
import { ProblemList } from "./problem_list.tsx";
import { SecureBootNote } from "./secure_boot_note.tsx";
import { FileSystems, FullNote } from "./vm_file_systems.tsx";
import { SnapshotTile, UsageTiles } from "./vm_tiles.tsx";
import { Neighbours, Slowness } from "./slowness.tsx";

const THUMBNAIL_MS = 5_000;
const GUEST_MS = 30_000;

/** Problems that have a note or a card of their own. */
const SHOWN_OTHERWISE = /^(replica_promoted|vm_isolat|vm_slow)/;

interface Props {
  readonly row: VmRow;
  readonly vm: Vm;
}

export function Overview({ row, vm, siteMap }: Props & WithSiteMap): JSX.Element {
  const { uuid, def, runinfo, flaw, lastend } = vm;
  const cpus = def.cpudef.online ?? vcpus(def.cpudef);
  const hasGuest = !OFF.includes(row.runstate) && row.runstate !== Runstate.none;
  const isRunning = row.runstate === Runstate.running;
  const guest = useJson("GET /vms/{uuid}/guest", isRunning ? { uuid } : undefined, { everyMs: GUEST_MS });
  const metrics =
    useJson("GET /vms/{uuid}/metrics", hasGuest ? { uuid } : undefined, { everyMs: FIGURES_MS }).value;
  const bottlenecks =
    useJson("GET /vms/{uuid}/bottlenecks", isRunning ? { uuid } : undefined, { everyMs: FIGURES_MS }).value;
  const problems = problemsAnswer().value?.items
    .filter(({ subject, code }) => subject.uuid === uuid && !SHOWN_OTHERWISE.test(code)) ?? [];
  return (
    <>
      {flaw && <Note tone="bad">{flaw}</Note>}
      {def.firmware === Firmware.uefi && <SecureBootNote vm={row} />}
      {runinfo.why && <Note tone="bad">It is paused: {runinfo.why}</Note>}
      {lastend && !isRunning && <Note tone="warn">Last ended {dateText(lastend.at)}: {lastend.why}</Note>}
      {vm.waiting?.map((work, at) => (
        <Note key={at} tone="warn">Since {dateText(work.since)}, {waitingText(work)}.</Note>
      ))}
      {vm.emulated && (
        <Note tone="warn">It is emulated, which is slow. On a host with KVM, Modernize converts it.</Note>
      )}
      {guest.value && <FullNote vm={row} def={def} guest={guest} />}
      {problems.length > 0 && <ProblemList problems={problems} concerns={[]} vm={uuid} />}
      {bottlenecks && <Slowness vm={row} bottlenecks={bottlenecks} />}
      <section class="card tiles health" aria-label="Health">
        <UsageTiles row={row} def={def} metrics={metrics} guest={guest.value} />
        <SnapshotTile uuid={uuid} />
        {siteMap.vmTiles.map((Tile, at) => (
          <Tile
            key={at}
            vm={row}
            isProtected={!!def.deletion_protection}
          />
        ))}
      </section>
      <div class="overview">
        <div class="stack">
          {cluster.mayOperate(row) && hasGuest && <Thumbnail vm={row} />}
          <Details row={row} vm={vm} guest={guest.value} upsince={metrics?.upsince} />
        </div>
        <div class="stack">
          <Charts uuid={uuid} cpus={cpus} isLive={hasGuest} bottlenecks={bottlenecks} />
          {bottlenecks && <Neighbours {...bottlenecks} />}
          {isRunning && <FileSystems vm={row} def={def} guest={guest} />}
        </div>
      </div>
    </>
  );
}

function Details(
  { row, vm, guest, upsince }: Props & {
    readonly guest: GuestInfo | undefined;
    readonly upsince: number | undefined;
  },
): JSX.Element {
  const { uuid, def, pending = [] } = vm;
  const ha = useHa(uuid).value;
  const tags = tagLinks(def.custom);
  // The definition is shown, which is not what the guest has while a change waits.
  const isResized = pending.some(({ field }) => /^(cpudef|memory\.total)/.test(field));
  const changer = (action: Action) =>
    targetsOf(action, [row]).length > 0 && (
      <button
        type="button"
        class="link"
        aria-label={`Change ${action.label.toLowerCase()}`}
        onClick={() => perform(action, [row])}
      >
        Change
      </button>
    );
  return (
    <Card
      title="Details"
      more={cluster.mayOperate(row) && <a href={`/ui/vms/new?like=${uuid}`}>New VM like this</a>}
    >
      <Facts
        facts={{
          "Description": def.description && <p class="lines">{def.description}</p>,
          "Size": (
            <>
              {counted(def.cpudef.online ?? vcpus(def.cpudef), "vCPU")}, {amount(def.memory.total)}{" "}
              {isResized && <span class="badge warn">At the next start</span>}
            </>
          ),
          "OS": guest?.os || isWindows(def.os) && "Windows",
          "Uptime": upsince && age(upsince, cluster.now),
          "Network": def.nets.map((net) => <p key={net.mac}>{nicTitle(net)}</p>),
          "VLAN": def.vlanid,
          "Addresses": guest &&
            reachableAddresses(guest.interfaces, def.nets.map(({ mac }) => mac)).join(", "),
          "High availability": ha !== undefined && !(cluster.isAlone && lacksLeases()) && (
            <div class="device">
              <p>
                {ha ? capitalised(ha.state) : "Disabled"}
                <span class="hint">
                  {advised(capitalised(ha?.why ?? (lacksLeases() ? NEEDS_LEASES : "")))}
                </span>
              </p>
              {changer(ACTIONS.ha)}
            </div>
          ),
          "Deletion protection": (
            <div class="device">
              <p>{def.deletion_protection ? "On" : "Off"}</p>
              {changer({
                icon: "lock",
                command: ["update"],
                states: ACTIONS.edit.states,
                label: "Deletion protection",
                form: () => Promise.resolve((one) => setProtection(one, !def.deletion_protection)),
              })}
            </div>
          ),
          "Tags": (
            <div class="device">
              <p>{tags.length > 0 ? tags : "None"}</p>
              {changer(ACTIONS.tags)}
            </div>
          ),
        }}
      />
    </Card>
  );
}

function Thumbnail({ vm }: { readonly vm: VmRow }): JSX.Element {
  const { value: url, error } = useAnswer(vm.uuid, async (signal) => {
    return URL.createObjectURL(
      await (await request("GET /vms/{uuid}/screenshot", { uuid: vm.uuid, signal })).blob(),
    );
  }, { everyMs: THUMBNAIL_MS });
  useEffect(() => () => URL.revokeObjectURL(url ?? ""), [url]);
  const canOpen = targetsOf(ACTIONS.screen, [vm]).length > 0;
  return (
    <Card title="VNC console" more={canOpen && <a href={`/ui/vms/${vm.uuid}/serial`}>Serial console</a>}>
      <a class="thumbnail" href={`/ui/vms/${vm.uuid}/screen`} title={error}>
        {url ? <img src={url} alt="" /> : <span>{error && "No screenshot available"}</span>}
        <span class="button">Open the VNC console</span>
      </a>
    </Card>
  );
}
