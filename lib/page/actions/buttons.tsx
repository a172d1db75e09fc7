// SPDX-License-Identifier: GPL-2.0-or-later
import { useId, useRef } from "preact/hooks";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Icon } from "../parts/icon.tsx";
import { type Action, ACTIONS, ALL_ACTIONS, isAvailable, perform, targetsOf, whyNot } from "./actions.tsx";
import { useLeaseCheck } from "../live/leases.ts";

const { start, resume, screen, stop, migrate } = ACTIONS;

/** The usual actions as buttons, and the others in a menu. Only what is possible has a button. */
export function ActionButtons({ vms }: { readonly vms: readonly VmRow[] }) {
  useLeaseCheck();
  if (!vms.some((vm) => cluster.mayOperate(vm))) return null;
  const isPossible = (action: Action) => targetsOf(action, vms).length > 0;
  const usual = ([start, resume, screen, stop, migrate] as readonly Action[]).filter(isPossible);
  // Delete stays in the menu with its reason, or nobody would find out how to delete a VM that runs.
  const rest = ALL_ACTIONS.filter((one) =>
    !usual.includes(one) && (isPossible(one) || one.advice && isAvailable(one, vms.length))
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
      <Menu actions={rest} vms={vms} />
    </div>
  );
}

function Menu({ actions, vms }: { readonly actions: readonly Action[]; readonly vms: readonly VmRow[] }) {
  const id = useId();
  const [button, menu] = [useRef<HTMLButtonElement>(null), useRef<HTMLDivElement>(null)];
  /** Puts the menu below its button, or above it in the lower half of the window. */
  const position = () => {
    if (!button.current || !menu.current) return;
    const { top, bottom, right } = button.current.getBoundingClientRect();
    const vertical = top > innerHeight / 2
      ? ["auto", `${innerHeight - top + 6}px`]
      : [`${bottom + 6}px`, "auto"];
    const fromRight = Math.max(8, Math.min(innerWidth - right, innerWidth - 298));
    menu.current.style.maxHeight = `${(top > innerHeight / 2 ? top : innerHeight - bottom) - 14}px`;
    menu.current.style.inset = `${vertical[0]} ${fromRight}px ${vertical[1]} auto`;
  };
  return (
    <>
      <button type="button" ref={button} popovertarget={id} onClick={position}>
        <Icon name="more" />More
      </button>
      <div id={id} ref={menu} popover="auto" class="menu">
        {actions.map((action) => {
          const isPossible = targetsOf(action, vms).length > 0;
          const choose = () => {
            menu.current?.hidePopover();
            perform(action, vms);
          };
          return (
            <button
              key={action.label}
              type="button"
              class={action.isDangerous ? "risky" : ""}
              disabled={!isPossible}
              onClick={choose}
            >
              <Icon name={action.icon} />
              {action.label}
              {isPossible
                ? action.key && <kbd aria-hidden="true">{action.key}</kbd>
                : <small>{whyNot(action, vms)}</small>}
            </button>
          );
        })}
      </div>
    </>
  );
}
