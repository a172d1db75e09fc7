// SPDX-License-Identifier: GPL-2.0-or-later
// @ts-types="./novnc.d.ts"
import RFB from "@novnc/novnc";
import { useEffect, useRef, useState } from "preact/hooks";
import { SCREEN, screenPath } from "../../http/console_protocol.ts";
import { parameter, setParameter } from "../live/location.ts";
import { Check } from "../parts/forms.tsx";
import { useConnection } from "./connection.ts";
import { type ConsoleProps, Frame } from "./frame.tsx";
import type { Keyboard } from "./keyboard.ts";
import { screenKeyboard } from "./screen_keyboard.ts";

interface Session {
  readonly viewer: RFB;
  readonly keyboard: Keyboard;
}

/** The guest's screen, by noVNC. */
export function Screen({ vm, notes }: ConsoleProps) {
  const element = useRef<HTMLDivElement>(null);
  const [session, setSession] = useState<Session>();
  const viewer = session?.viewer;
  const [isScaled, setScaled] = useState(true);
  const isViewOnly = parameter("view") === "only";
  const use = (socket: WebSocket) =>
    socket.addEventListener(
      "open",
      () => element.current && show(element.current, socket, isViewOnly, setSession),
    );
  const path = () => screenPath(vm.uuid, { isViewOnly });
  const state = useConnection({ uuid: vm.uuid, path, protocol: SCREEN.protocols[0], use, key: isViewOnly });
  useEffect(() => void (viewer && (viewer.scaleViewport = isScaled)), [viewer, isScaled]);
  const keyboard = isViewOnly ? undefined : session?.keyboard;
  const tools = (
    <>
      <Check value={isViewOnly} set={(isOn) => setParameter("view", isOn ? "only" : "")}>View only</Check>
      <span class="roomy">
        <Check value={isScaled} set={setScaled}>Fit</Check>
      </span>
    </>
  );
  const refusal = <p>Cannot open the VNC console. The VM may have none, or too many viewers.</p>;
  return (
    <Frame
      vm={vm}
      notes={notes}
      kind="screen"
      state={state}
      keyboard={keyboard}
      tools={tools}
      refusal={refusal}
    >
      <div ref={element} class="display" />
    </Frame>
  );
}

/** Shows the screen of a socket. Its last picture stays until the next one, so a migration does not flash. */
function show(
  element: HTMLElement,
  socket: WebSocket,
  isViewOnly: boolean,
  set: (session: Session | undefined) => void,
) {
  const viewer = new RFB(element, socket);
  viewer.viewOnly = isViewOnly;
  viewer.scaleViewport = true;
  viewer.background = "transparent";
  const canvas = element.lastElementChild?.querySelector("canvas");
  canvas?.setAttribute("role", "img");
  canvas?.setAttribute("aria-label", "The guest's VNC console");
  canvas?.setAttribute("tabindex", "0");
  const forget = () => element.querySelectorAll(".last").forEach((last) => last.remove());
  viewer.addEventListener("connect", () => {
    forget();
    set({ viewer, keyboard: screenKeyboard(viewer, socket) });
    if (document.activeElement === document.body) viewer.focus();
  });
  viewer.addEventListener("disconnect", () => {
    set(undefined);
    if (!canvas?.width) return;
    forget();
    canvas.className = "last";
    canvas.removeAttribute("tabindex");
    element.prepend(canvas);
  });
}
