// SPDX-License-Identifier: GPL-2.0-or-later
// @ts-types="./novnc.d.ts"
import RFB from "@novnc/novnc";
import { useEffect, useRef, useState } from "preact/hooks";
import { SCREEN, screenPath } from "../../http/console_protocol.ts";
import { inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { parameter, setParameter } from "../live/location.ts";
import { Dialog } from "../parts/dialog.tsx";
import { Check, DialogButtons, Field, Form } from "../parts/forms.tsx";
import { Icon } from "../parts/icon.tsx";
import { closeDialog, showDialog } from "../parts/overlays.tsx";
import { useConnection } from "./connection.ts";
import { type ConsoleProps, Frame } from "./frame.tsx";

/** The keysyms of X11 (RFC 6143 §7.5.4). Those of ASCII are its codes. */
const SHIFT = 0xffe1, RETURN = 0xff0d;
const SHIFTED = /[A-Z~!@#$%^&*()_+{}|:"<>?]/;
/** The emulated keyboard has a small buffer. */
const KEY_MS = 40;

/** The guest's screen, by noVNC. */
export function Screen({ vm, notes }: ConsoleProps) {
  const element = useRef<HTMLDivElement>(null);
  const [viewer, setViewer] = useState<RFB>();
  const [isScaled, setScaled] = useState(true);
  const isViewOnly = parameter("view") === "only";
  const use = (socket: WebSocket) =>
    socket.addEventListener(
      "open",
      () => element.current && show(element.current, socket, isViewOnly, setViewer),
    );
  const path = () => screenPath(vm.uuid, { isViewOnly });
  const state = useConnection({ uuid: vm.uuid, path, protocol: SCREEN.protocols[0], use, key: isViewOnly });
  useEffect(() => void (viewer && (viewer.scaleViewport = isScaled)), [viewer, isScaled]);
  const keyboard = isViewOnly ? undefined : viewer;
  const pressReset = () => {
    keyboard?.sendCtrlAltDel();
    keyboard?.focus();
  };
  const tools = (
    <>
      <Check value={isViewOnly} set={(isOn) => setParameter("view", isOn ? "only" : "")}>View only</Check>
      <Check value={isScaled} set={setScaled}>Fit</Check>
      <button
        type="button"
        disabled={!keyboard}
        onClick={() => showDialog(() => keyboard && <Typist viewer={keyboard} />)}
      >
        <Icon name="keys" />Type text
      </button>
      <button type="button" disabled={!keyboard} onClick={pressReset}>Ctrl Alt Del</button>
    </>
  );
  const refusal = <p>Cannot open the VNC console. The VM may have none, or too many viewers.</p>;
  return (
    <Frame vm={vm} notes={notes} kind="screen" state={state} tools={tools} refusal={refusal}>
      <div ref={element} class="display" />
    </Frame>
  );
}

/** Shows the screen of a socket. Its last picture stays until the next one, so a migration does not flash. */
function show(
  element: HTMLElement,
  socket: WebSocket,
  isViewOnly: boolean,
  set: (viewer: RFB | undefined) => void,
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
    set(viewer);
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

/** Types text into the guest, which has no clipboard. Closing the dialog stops it. */
function Typist({ viewer }: { readonly viewer: RFB }) {
  const [text, setText] = useState("");
  const [withReturn, setWithReturn] = useState(true);
  const [typed, setTyped] = useState<number>();
  const [problem, setProblem] = useState<string>();
  const isOpen = useRef(true);
  useEffect(() => {
    viewer.addEventListener("disconnect", () => {
      if (isOpen.current) setProblem("The connection closed before all of the text was typed.");
      isOpen.current = false;
    });
    return () => void (isOpen.current = false);
  }, []);
  const type = async () => {
    for (const [at, character] of [...text].entries()) {
      if (!isOpen.current) return;
      setTyped(at);
      const isShifted = SHIFTED.test(character);
      if (isShifted) viewer.sendKey(SHIFT, "ShiftLeft", true);
      viewer.sendKey(character.charCodeAt(0), null);
      if (isShifted) viewer.sendKey(SHIFT, "ShiftLeft", false);
      await delay(KEY_MS);
    }
    if (!isOpen.current) return;
    if (withReturn) viewer.sendKey(RETURN, "Enter");
    closeDialog();
    viewer.focus();
  };
  const foreign = /[^ -~]/u.exec(text)?.[0];
  return (
    <Dialog title="Type text">
      <Form submit={() => inBackground(type())}>
        <Field
          label="Text"
          value={text}
          set={setText}
          hint="It arrives as keys of a US keyboard. A guest with another layout gets other characters."
          problem={problem ?? (foreign && `A US keyboard has no “${foreign}”.`)}
        />
        <Check value={withReturn} set={setWithReturn}>Press Enter at the end</Check>
        <DialogButtons>
          <button type="submit" class="primary" disabled={typed !== undefined || foreign !== undefined}>
            {typed === undefined ? "Type it" : `Typing ${typed + 1} of ${text.length}`}
          </button>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}
