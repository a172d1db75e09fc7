// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../../model/enums.ts";
import { ACTIONS, keysFor, offerOf, whyNoStart } from "../actions/actions.tsx";
import { ActionButtons } from "../actions/buttons.tsx";
import { readVm } from "../actions/definitions.ts";
import { isAwaited } from "../actions/requests.ts";
import { useAnswer, useJson } from "../live/answers.ts";
import { cluster } from "../live/store.ts";
import { AuditLink } from "../parts/audit_link.tsx";
import { Empty, Heading, Note } from "../parts/basics.tsx";
import { useKeys } from "../parts/keys.ts";
import { lazy } from "../parts/lazy.tsx";
import { take } from "../parts/offers.tsx";
import { maySee } from "../parts/sections.ts";
import { HostLink } from "../parts/states.tsx";
import { activityOf, VmState } from "../parts/vm_state.tsx";
import { EditForm } from "./edit.tsx";
import { OperationTable } from "./operations.tsx";
import type { WithSiteMap } from "../parts/feature.ts";
import { messageAt, msg } from "../../model/message.ts";
import { Advice } from "../parts/advice.tsx";
import type { ComponentChildren } from "preact";
import { parameter } from "../live/location.ts";
import { problemsAnswer } from "../live/problems.ts";
import { partPath } from "../settings/hardware_parts.ts";
import { Overview } from "./vm_overview.tsx";
import { ask } from "../live/api.ts";
import { IsolationNote } from "./isolation_note.tsx";

/** Changes by other tools, such as virsh, are no operations and may change nothing in the list. */
const DEFINITION_MS = 30_000;

const hardware = () => import("./vm_hardware.tsx");
const Hardware = lazy(async () => (await hardware()).Hardware);
const Network = lazy(async () => (await hardware()).Network);
const Settings = lazy(async () => (await hardware()).Settings);
const PartForm = lazy(async () => (await import("./part_form.tsx")).PartForm);
const Options = lazy(async () => (await import("./vm_settings.tsx")).OptionsForm);
const CloudInit = lazy(async () => (await import("./vm_settings.tsx")).CloudInitForm);
const RestorePoints = lazy(async () => (await import("./restore_points.tsx")).RestorePoints);
const InTrashNote = lazy(async () => (await import("./in_trash_note.tsx")).InTrashNote);
const Snapshots = lazy(async () => (await import("./vm_snapshots.tsx")).Snapshots);

/** The forms that have a URL of their own, and the tabs that lead to them. */
const FORMS = [
  { path: "edit", tab: "hardware", Form: EditForm },
  { path: "options", tab: "settings", Form: Options },
  { path: "cloud-init", tab: "settings", Form: CloudInit },
] as const;

const RESTORE_TAB = "restore-points";

/** Former tabs, whose links still work. */
const MERGED_TABS = new Map([["disks", "hardware"], ["operations", "activity"]]);

/** One VM: its state and actions, and a tab. */
export function VmScreen(
  { uuid, tab: path, siteMap }: WithSiteMap & { readonly uuid: string; readonly tab: string },
) {
  const vm = cluster.vms.get(uuid);
  const lastEnded = cluster.latest.find((one) => one.vm === uuid && one.ended > 0)?.id;
  const { value, error } = useAnswer(vm && [vm, lastEnded], (signal) => readVm(uuid, signal), {
    everyMs: DEFINITION_MS,
  });
  const isolation =
    useAnswer(vm && [uuid, lastEnded], (signal) => ask("GET /vms/{uuid}/isolation", { uuid, signal }), {
      everyMs: DEFINITION_MS,
    }).value;
  useKeys(keysFor(() => vm ? [vm] : []));
  const above = <a href="/ui/vms">Virtual machines</a>;
  if (vm === undefined) {
    return (
      <>
        <Heading title={cluster.otherNames.get(uuid) ?? "No such VM"} above={above} />
        <Empty icon="vm" title="VM not found">
          <p>It may have been deleted, have moved to another server, or be on a host that you may not see.</p>
          <InTrashNote uuid={uuid} />
          <AuditLink vm={uuid}>See what happened to it</AuditLink>
        </Empty>
      </>
    );
  }
  const activity = activityOf(uuid) ?? (isAwaited(uuid) && "Waiting");
  const form = FORMS.find((one) => one.path === path);
  const ofFeatures = siteMap.vmTabs.filter(maySee);
  const featureTab = ofFeatures.find((one) => one.path === path);
  const restoreViews = [
    { path: RESTORE_TAB, title: "All" },
    { path: "snapshots", title: "Snapshots" },
    ...ofFeatures.filter(({ isRestoreView }) => isRestoreView),
  ];
  const tab = restoreViews.some((view) => view.path === path)
    ? RESTORE_TAB
    : form?.tab ?? featureTab?.within ?? MERGED_TABS.get(path) ?? path;
  const tabs = [
    { path: "", title: "Overview" },
    { path: "hardware", title: "Hardware" },
    { path: "network", title: "Network" },
    { path: RESTORE_TAB, title: "Restore points" },
    ...ofFeatures.filter(({ within, isRestoreView }) => !within && !isRestoreView),
    { path: "activity", title: "Activity" },
    { path: "settings", title: "Settings" },
  ];
  const isProtected = !!value?.def.deletion_protection;
  const isIsolated = isolation !== undefined && isolation.state !== "connected";
  const part = cluster.mayOperate(vm) ? parameter("edit") : "";
  const promotion = problemsAnswer().value?.items
    .find(({ code, subject }) => code === "replica_promoted" && subject.uuid === uuid);
  const startObstacle = !promotion && whyNoStart(vm);
  const pending = ["", "hardware", "network", "settings"].includes(path) && !part && value?.pending || [];
  const restart = offerOf(ACTIONS.restart, vm);
  const content = (): ComponentChildren => {
    if (form && cluster.mayOperate(vm)) return <form.Form vm={vm} latest={value} />;
    if (part) {
      return <PartForm key={part} vm={vm} latest={value} part={part} back={`/ui/vms/${uuid}/${tab}`} />;
    }
    if (tab === "hardware") return value && <Hardware vm={vm} read={value} />;
    if (tab === "network") return value && <Network vm={vm} read={value} isolation={isolation?.state} />;
    if (tab === "settings") return value && <Settings vm={vm} read={value} />;
    if (path === RESTORE_TAB) return <RestorePoints vm={vm} isProtected={isProtected} siteMap={siteMap} />;
    if (path === "snapshots") return <Snapshots vm={vm} isProtected={isProtected} />;
    if (tab === "activity") return <VmOperations uuid={uuid} />;
    if (featureTab) return <featureTab.Screen vm={vm} isProtected={isProtected} isIsolated={isIsolated} />;
    return value && <Overview row={vm} vm={value} siteMap={siteMap} />;
  };
  return (
    <>
      <Heading
        title={vm.name}
        above={above}
        beside={
          <span class="row" role="status">
            <VmState vm={vm} />
            {!cluster.isAlone && (
              <span class="muted">
                on <HostLink uuid={vm.host} />
              </span>
            )}
            {activity && <span class="activity">{activity}</span>}
          </span>
        }
      >
        <ActionButtons vms={[vm]} />
      </Heading>
      <nav class="tabs many" aria-label="This VM">
        {tabs.map(({ path, title }) => (
          <a
            key={path}
            href={`/ui/vms/${uuid}${path && `/${path}`}`}
            aria-current={path === tab ? "page" : undefined}
          >
            {title}
          </a>
        ))}
      </nav>
      {vm.runstate === Runstate.none && (
        <Note tone="warn">
          Its host does not report its state. It may still be running. No actions are available.
        </Note>
      )}
      {promotion && (
        <Note tone="bad">
          Its replica was promoted, so this copy is outdated and cannot start.{" "}
          <Advice text={msg`${messageAt(promotion, "remedy")}.`} about={promotion.subject} />
        </Note>
      )}
      {vm.otherhosts && (
        <Note tone="bad">
          It is also defined on {vm.otherhosts.map((one) => cluster.hostName(one)).join(", ")}.
        </Note>
      )}
      {error && cluster.isLive && <Note tone="bad">{error}</Note>}
      {isolation && <IsolationNote vm={vm} isolation={isolation} />}
      {startObstacle && (
        <Note tone="warn">
          It cannot start: {startObstacle}.{" "}
          {cluster.mayOperate(vm) && <a href={partPath(uuid, "hardware", "memory")}>Change its memory</a>}
        </Note>
      )}
      {pending.length > 0 && (
        <Note tone="warn">
          These changes wait for its next start: {pending.map(({ what }) => what).join("; ")}.{" "}
          {restart.may && (
            <button type="button" class="remedy" onClick={() => take(restart)}>Restart now</button>
          )}
        </Note>
      )}
      {tab === RESTORE_TAB && (
        <nav class="segments views" aria-label="Kinds of restore points">
          {restoreViews.map((view) => (
            <a
              key={view.path}
              href={`/ui/vms/${uuid}/${view.path}`}
              aria-current={view.path === path ? "page" : undefined}
            >
              {view.title}
            </a>
          ))}
        </nav>
      )}
      {content()}
      {ofFeatures.filter(({ within }) => within === tab && !part).map(({ path, Screen }) => (
        <Screen key={path} vm={vm} isProtected={isProtected} />
      ))}
    </>
  );
}

/** The page has only the latest operations of a busy cluster, so the hosts are asked for those of the VM. */
function VmOperations({ uuid }: { readonly uuid: string }) {
  const older = useJson("GET /operations", { query: { vm: uuid } }).value?.items ?? [];
  const latest = cluster.latest.filter(({ vm }) => vm === uuid);
  return (
    <>
      <OperationTable
        operations={[...latest, ...older.filter(({ id, ended }) => ended > 0 && !cluster.operations.has(id))]}
      />
      <AuditLink vm={uuid}>Details and earlier changes are in the audit log</AuditLink>
    </>
  );
}
