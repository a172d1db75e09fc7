// SPDX-License-Identifier: GPL-2.0-or-later
/** All restore points of a VM on one time line. The features supply all kinds but snapshots. */
import type { JSX } from "preact";
import { age } from "../../cli/output/human.ts";
import { type Loss, LOSSES, survives } from "../../model/storage/survival.ts";
import { ACTIONS, offerOf } from "../actions/actions.tsx";
import { cluster } from "../live/store.ts";
import { twoLines } from "../objects/common.tsx";
import { Ago, Note } from "../parts/basics.tsx";
import { Choices, showChooser } from "../parts/choices.tsx";
import { dateText } from "../parts/dates.ts";
import type { VmTabProps, WithSiteMap } from "../parts/feature.ts";
import { List } from "../parts/list.tsx";
import { capitalised } from "../parts/states.tsx";
import type { RestorePoint } from "../parts/restore_point.ts";
import { useSnapshotPoints } from "./snapshot_points.ts";

const LOSS_TEXTS: Readonly<Record<Loss, string>> = {
  mistake: "a mistake in the guest",
  deletion: "the deletion of the VM",
  pool: "the loss of the VM's pool",
  server: "the loss of this server",
  attack: "an attack with admin rights",
};

/** The losses that people plan for, each with what would survive it. */
const SUMMARISED: readonly (readonly [loss: Loss, advice: string])[] = [
  ["mistake", "Take a snapshot, or back it up"],
  ["server", "Needs a NAS, an off-site target or a replica"],
  ["attack", "Needs a vault, or a target with Object Lock"],
];

export function RestorePoints({ siteMap, ...props }: VmTabProps & WithSiteMap): JSX.Element {
  const { vm } = props;
  // The sources never change, so their hooks keep their order.
  const found = [useSnapshotPoints, ...siteMap.pointSources].map((usePoints) => usePoints(props));
  const points = found.flatMap(({ points }) => points).sort((a, b) =>
    b.taken - a.taken || LOSSES.indexOf(a.survives) - LOSSES.indexOf(b.survives)
  );
  const gaps = found.flatMap(({ gaps }) => gaps);
  const isLoading = found.some(({ isLoading }) => isLoading);
  const seesAll = cluster.may("admin");
  return (
    <>
      {seesAll && <Summary points={points} isComplete={!isLoading && gaps.length === 0} />}
      <List
        title="Restore points"
        rows={isLoading && points.length === 0 ? undefined : points}
        name={({ title, taken, place }) => `${title} of ${dateText(taken)}, ${place}`}
        id={({ id }) => id}
        empty="None yet. A snapshot undoes a risky change, and a backup also survives the VM."
        columns={[
          ["Time", ({ taken }) => twoLines(dateText(taken), <Ago time={taken} />)],
          ["Kind", ({ title, note, problem }) => (
            <>
              {twoLines(title, note)}
              {problem && <span class="problem">{capitalised(problem)}</span>}
            </>
          )],
          ["Where", ({ place }) => place],
          ["Survives", (point) => <Survival worst={point.survives} />],
        ]}
        actions={[offerOf(ACTIONS.snapshot, vm), { ...offerOf(ACTIONS.backup, vm), label: "Back up now" }]}
        rowActions={(point) => [{
          label: "Restore",
          may: point.ways.length > 0 || point.directions !== undefined,
          run: () => chooseWay(vm.name, point),
        }]}
      >
        {gaps.map((gap) => <Note key={gap} tone="warn">{gap}.</Note>)}
        {isLoading && points.length > 0 && <p class="hint" aria-busy>Looking for further copies…</p>}
        {!seesAll && <p class="hint">Only administrators see the copies on other servers.</p>}
      </List>
    </>
  );
}

/** How much would be lost in each case: the age of the latest sound point that survives it. */
function Summary(
  { points, isComplete }: { readonly points: readonly RestorePoint[]; readonly isComplete: boolean },
): JSX.Element {
  return (
    <section class="card tiles losses" aria-label="The latest restore point after each loss">
      {SUMMARISED.map(([loss, advice]) => {
        const latest = points.find((point) => !point.problem && survives(point.survives, loss));
        return (
          <div key={loss} class="tile">
            <span>After {LOSS_TEXTS[loss]}</span>
            <span>
              <strong>
                {latest ? `${age(latest.taken, cluster.now)} old` : isComplete ? "Nothing left" : "–"}
              </strong>
            </span>
            {latest ? <small>{latest.title}</small> : isComplete && <small class="warn">{advice}</small>}
          </div>
        );
      })}
    </section>
  );
}

function Survival({ worst }: { readonly worst: Loss }): JSX.Element {
  const next = LOSSES.find((loss) => !survives(worst, loss));
  return (
    <div class="survival">
      <span class="levels" aria-hidden="true">
        {LOSSES.map((loss) => <span key={loss} class={survives(worst, loss) ? "reached" : ""} />)}
      </span>
      <span>{twoLines(capitalised(LOSS_TEXTS[worst]), next && `Not ${LOSS_TEXTS[next]}`)}</span>
    </div>
  );
}

function chooseWay(vmName: string, { title, taken, place, problem, directions, ways }: RestorePoint): void {
  showChooser(`Restore ${vmName} as of ${dateText(taken)}`, () => (
    <>
      <p class="muted">{title} · {place}</p>
      {problem && <Note tone="warn">{capitalised(problem)}.</Note>}
      {directions}
      {ways.length > 0 && <Choices choices={ways} />}
    </>
  ));
}
