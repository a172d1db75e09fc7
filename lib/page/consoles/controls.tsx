// SPDX-License-Identifier: GPL-2.0-or-later
/** The menus and keys that both consoles have. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { fileName } from "../../model/definition/new_paths.ts";
import { type Action, ACTIONS, targetsOf, whyNot } from "../actions/actions.tsx";
import { ActionEntry } from "../actions/buttons.tsx";
import { bootFromCd, cdDrives, changeCd, ejectCd } from "../actions/cd_forms.ts";
import { isOff, readVm } from "../actions/definitions.ts";
import { useAnswer } from "../live/answers.ts";
import type { VmRow } from "../live/messages.ts";
import { Icon } from "../parts/icon.tsx";
import { take } from "../parts/list.tsx";
import { Menu } from "../parts/menu.tsx";
import { showDialog } from "../parts/overlays.tsx";
import { type Keyboard, TOUCH_KEYS } from "./keyboard.ts";
import { TypeDialog } from "./type_dialog.tsx";

export interface WithKeyboard {
  /** Undefined while the guest takes no input. */
  readonly keyboard: Keyboard | undefined;
}

const { start, resume, stop, restart, pause, reset, kill } = ACTIONS;
const POWER: readonly Action[] = [start, resume, stop, restart, pause, reset, kill];

/** A dialog returns the focus to where it was, and "Press any key to boot from CD" does not wait. */
function focusGuest(): void {
  // A screen that connects later only takes the focus if nothing has it.
  if (document.activeElement instanceof HTMLElement) document.activeElement.blur();
  document.querySelector<HTMLElement>(".display :is(canvas[tabindex], textarea)")?.focus();
}

export function Controls({ vm, keyboard }: WithKeyboard & { readonly vm: VmRow }): JSX.Element {
  const power = POWER.filter((action) => targetsOf(action, [vm]).length > 0);
  const askForText = (): void => {
    focusGuest();
    showDialog(() => keyboard && <TypeDialog uuid={vm.uuid} keyboard={keyboard} />);
  };
  return (
    <div class="row console-menus">
      <button type="button" disabled={!keyboard} onClick={askForText}>
        <Icon name="edit" />Type text
      </button>
      <Menu label="Keys" icon="keys" kind="halves" isDisabled={!keyboard} onChoice={focusGuest}>
        {keyboard?.specialKeys.map((name) => (
          <button
            key={name}
            type="button"
            onClick={() => keyboard.press(name)}
          >
            {name}
          </button>
        ))}
      </Menu>
      <CdMenu vm={vm} />
      <Menu label="Power" icon="stop" onChoice={focusGuest}>
        {power.map((action) => <ActionEntry key={action.label} action={action} vms={[vm]} />)}
        {power.length === 0 && <p>Not now: {whyNot(kill, [vm])}.</p>}
      </Menu>
    </div>
  );
}

function CdMenu({ vm }: { readonly vm: VmRow }): JSX.Element {
  const [openings, setOpenings] = useState(0);
  const { value, error, isOutdated } = useAnswer(openings || undefined, (signal) => readVm(vm.uuid, signal));
  const drives = value && !isOutdated ? cdDrives(value.def) : undefined;
  const entry = (label: string, run: () => void | Promise<void>): JSX.Element => (
    <button
      type="button"
      onClick={() => take({ label, may: true, run })}
    >
      {label}
    </button>
  );
  return (
    <Menu
      label="CD"
      icon="disc"
      isDisabled={targetsOf(ACTIONS.edit, [vm]).length === 0}
      onOpen={() => setOpenings(openings + 1)}
      onChoice={focusGuest}
    >
      {openings > 0 && !drives && <p aria-busy={!error}>{error ?? "Loading…"}</p>}
      {drives?.map(({ path }, at) => (
        <div key={at}>
          <p>CD {at + 1}: {fileName(path) || "empty"}</p>
          {entry(`${path ? "Change" : "Insert"} CD ${at + 1}`, () => changeCd(vm, at))}
          {path && entry(`Eject CD ${at + 1}`, () => ejectCd(vm, at))}
        </div>
      ))}
      {drives?.some(({ path }) => path) && isOff(vm.uuid) && entry("Boot from CD once", () => bootFromCd(vm))}
      {drives && entry("Add a CD drive", () => changeCd(vm))}
    </Menu>
  );
}

/** The keys that a phone lacks. They leave the focus alone, or its own keyboard would close. */
export function TouchKeys({ keyboard }: WithKeyboard): JSX.Element {
  return (
    <div class="touch-keys" role="group" aria-label="Keys for the guest">
      {TOUCH_KEYS.map(([name, symbol]) => (
        <button
          key={name}
          type="button"
          aria-label={name}
          disabled={!keyboard}
          onMouseDown={(event) => event.preventDefault()}
          onClick={() => keyboard?.press(name)}
        >
          {symbol}
        </button>
      ))}
    </div>
  );
}
