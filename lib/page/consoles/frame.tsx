// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Runstate } from "../../model/enums.ts";
import { inBackground } from "../../std/background.ts";
import { ACTIONS, perform, targetsOf } from "../actions/actions.tsx";
import { isAwaited } from "../actions/requests.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import type { Parent } from "../parts/basics.tsx";
import { Icon } from "../parts/icon.tsx";
import { ManualLink } from "../parts/manual_link.tsx";
import { stateWord } from "../parts/states.tsx";
import { activityOf, VmState } from "../parts/vm_state.tsx";
import { type ConnectionState, hasGuest } from "./connection.ts";
import { Controls, TouchKeys, type WithKeyboard } from "./controls.tsx";

/** What both kinds of console get. */
export interface ConsoleProps {
  readonly vm: VmRow;
  /** Why the page may not be up to date. */
  readonly notes: ComponentChildren;
}

/** The bar above a console, and what covers it while it is not connected. */
export function Frame(
  { vm, notes, kind, state, keyboard, tools, refusal, children }: Parent & WithKeyboard & ConsoleProps & {
    readonly kind: "screen" | "serial";
    readonly state: ConnectionState;
    readonly tools?: ComponentChildren;
    /** What is shown if the console cannot be had. */
    readonly refusal: ComponentChildren;
  },
) {
  const back = useRef<HTMLAnchorElement>(null);
  // The guest gets all other keys, Tab as well. virtx vm console has the same one.
  const pressed = (event: KeyboardEvent) => {
    if (!event.ctrlKey || (event.key !== "]" && event.code !== "BracketRight")) return;
    event.preventDefault();
    event.stopPropagation();
    back.current?.focus();
  };
  const fill = () =>
    inBackground(document.fullscreenElement ? document.exitFullscreen() : document.body.requestFullscreen());
  const path = `/ui/vms/${vm.uuid}`;
  const activity = activityOf(vm.uuid);
  const button = (action: typeof ACTIONS.start | typeof ACTIONS.resume) =>
    targetsOf(action, [vm]).length > 0 && (
      <button
        type="button"
        class="primary"
        disabled={isAwaited(vm.uuid)}
        onClick={() => perform(action, [vm])}
      >
        <Icon name={action.icon} />
        {action.label} {vm.name}
      </button>
    );
  return (
    <div class="console" style={{ maxHeight: useVisibleHeight() }}>
      <header>
        <div class="row">
          <a
            ref={back}
            class="button quiet"
            href={path}
            aria-label={`Back to ${vm.name}`}
            title={`Back to ${vm.name}`}
          >
            <Icon name="back" />
          </a>
          <h1>{vm.name}</h1>
          <VmState vm={vm} />
          <span class="muted">on {cluster.hostName(vm.host)}</span>
          {activity && <span class="activity">{activity}</span>}
        </div>
        <nav class="segments" aria-label="Console">
          <a href={`${path}/screen`} aria-current={kind === "screen" ? "page" : undefined}>VNC console</a>
          <a href={`${path}/serial`} aria-current={kind === "serial" ? "page" : undefined}>Serial</a>
        </nav>
        <Controls vm={vm} keyboard={keyboard} />
        <div class="row">
          {button(ACTIONS.resume)}
          {tools}
          <ManualLink />
          {document.fullscreenEnabled && (
            <button type="button" aria-label="Full screen" title="Full screen" onClick={fill}>
              <Icon name="full" />
            </button>
          )}
        </div>
      </header>
      <main class={`${kind} ${state}`} onKeyDownCapture={pressed}>
        {children}
        <div class="cover" role="status">
          {notes}
          {state !== "open" && cluster.isLive && (
            <div class="card stack">
              {!hasGuest(vm.uuid)
                ? (
                  <p>
                    {vm.runstate === Runstate.none
                      ? `The state of ${vm.name} is unknown.`
                      : `${vm.name} is ${stateWord(vm.runstate)}.`}
                  </p>
                )
                : state === "waiting" || vm.runstate === Runstate.migrating
                ? <p>Connecting…</p>
                : refusal}
              {button(ACTIONS.start)}
            </div>
          )}
        </div>
      </main>
      <footer>
        <TouchKeys keyboard={keyboard} />
        <p class="muted roomy">
          The guest gets all keys. <kbd>Ctrl ]</kbd> goes to the buttons.
        </p>
      </footer>
    </div>
  );
}

/** A phone's keyboard covers the page without resizing it, which would hide the prompt and the keys. */
function useVisibleHeight(): string {
  const [height, setHeight] = useState("none");
  useEffect(() => {
    const viewport = visualViewport;
    if (viewport === null) return;
    const resized = (): void => setHeight(`${Math.round(viewport.height * viewport.scale)}px`);
    viewport.addEventListener("resize", resized);
    return () => viewport.removeEventListener("resize", resized);
  }, []);
  return height;
}
