// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Icon } from "../parts/icon.tsx";
import {
  type Action,
  ACTIONS,
  ALL_ACTIONS,
  isAvailable,
  perform,
  targetsOf,
  whyNoStart,
  whyNot,
} from "./actions.tsx";
import { usePairedServers } from "../parts/paired_servers.ts";
import { useLeaseCheck } from "../live/leases.ts";
import { Menu } from "../parts/menu.tsx";

const { start, resume, screen, stop, migrate, edit } = ACTIONS;

/** The groups of the menu. An action that none of them names changes the VM's settings. */
const GROUPS: Readonly<Record<string, readonly Action[]>> = {
  "Power": [start, ACTIONS.startAnyway, ACTIONS.restart, ACTIONS.pause, ACTIONS.reset, ACTIONS.kill],
  "Guest": [ACTIONS.serial, ACTIONS.agent, ACTIONS.isolate, ACTIONS.reconnect],
  "Copies": [ACTIONS.snapshot, ACTIONS.backup, ACTIONS.clone, ACTIONS.template, ACTIONS.exportOva],
  "Settings": [],
};
const TITLES = Object.keys(GROUPS);

function groupOf(action: Action): string {
  return TITLES.find((title) => GROUPS[title]?.includes(action)) ?? "Settings";
}

/** Whether nobody would look for an action that is not possible: it is done already, or is for clusters. */
function isMoot(action: Action, vms: readonly VmRow[]): boolean {
  if (action === start) return !vms.some(whyNoStart);
  if (action === ACTIONS.ha) return cluster.isAlone;
  return [resume, stop, ACTIONS.startAnyway, ACTIONS.reconnect].some((other) => other === action);
}

/** The usual actions as buttons. The menu has the others, and gives the reason for those that cannot work. */
export function ActionButtons({ vms }: { readonly vms: readonly VmRow[] }) {
  useLeaseCheck();
  usePairedServers();
  if (!vms.some((vm) => cluster.mayOperate(vm))) return null;
  const isPossible = (action: Action) => targetsOf(action, vms).length > 0;
  const usual: readonly Action[] = [start, resume, screen, stop, migrate, ...vms.length > 1 ? [edit] : []]
    .filter(isPossible);
  const rest = ALL_ACTIONS.filter((one) =>
    !usual.includes(one) &&
    (isPossible(one) || isAvailable(one, vms.length) && !isMoot(one, vms))
  );
  return (
    <div class="row">
      {usual.map((action, at) => (
        <button
          key={action.label}
          type="button"
          class={at === 0 && vms.length === 1 ? "primary" : ""}
          title={action.key && `Key: ${action.key}`}
          onClick={() => perform(action, vms)}
        >
          <Icon name={action.icon} />
          {action.label}
        </button>
      ))}
      <Menu label="More" icon="more" kind="grouped">
        {Array.from(Map.groupBy(rest, groupOf)).sort(([a], [b]) => TITLES.indexOf(a) - TITLES.indexOf(b)).map(
          ([title, actions]) => (
            <div key={title} role="group" aria-label={title}>
              <p aria-hidden="true">{title}</p>
              {actions.map((action) => <ActionEntry key={action.label} action={action} vms={vms} />)}
            </div>
          ),
        )}
      </Menu>
    </div>
  );
}

/** An action in a {@link Menu}. */
export function ActionEntry(
  { action, vms }: { readonly action: Action; readonly vms: readonly VmRow[] },
): JSX.Element {
  const isPossible = targetsOf(action, vms).length > 0;
  return (
    <button
      type="button"
      class={action.isDangerous ? "risky" : ""}
      disabled={!isPossible}
      onClick={() => perform(action, vms)}
    >
      <Icon name={action.icon} />
      {action.label}
      {isPossible
        ? action.key && <kbd aria-hidden="true">{action.key}</kbd>
        : <small>{whyNot(action, vms)}</small>}
    </button>
  );
}
