// SPDX-License-Identifier: GPL-2.0-or-later
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { CONSOLE_PROTOCOL, consolePath, INPUT_WINDOW } from "../../http/console_protocol.ts";
import { inBackground } from "../../std/background.ts";
import { request } from "../live/api.ts";
import { Check } from "../parts/forms.tsx";
import { hasGuest, useConnection } from "./connection.ts";
import { type ConsoleProps, Frame } from "./frame.tsx";
import type { Keyboard } from "./keyboard.ts";
import { serialKeyboard } from "./serial_keyboard.ts";

/** The most output that is compared with the end of the log. */
const OVERLAP_MAX = 8_192;

/** The serial console, by xterm.js. It begins with what the guest has printed before. */
export function Serial({ vm: { uuid }, vm, notes }: ConsoleProps) {
  const element = useRef<HTMLDivElement>(null);
  const [terminal] = useState(() =>
    new Terminal({
      fontFamily: "ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace",
      fontSize: 14,
      scrollback: 10_000,
      minimumContrastRatio: 4.5,
      theme: { background: "#0b0d12", foreground: "#dfe3ec" },
    })
  );
  const [isSpoken, setSpoken] = useState(false);
  terminal.options.screenReaderMode = isSpoken;
  useLayoutEffect(() => {
    if (element.current === null) return;
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(element.current);
    terminal.focus();
    const sizes = new ResizeObserver(() => fit.fit());
    sizes.observe(element.current);
    if (!hasGuest(uuid)) inBackground(readLog(uuid).then((log) => terminal.write(log)));
    return () => {
      sizes.disconnect();
      terminal.dispose();
    };
  }, []);
  const [takeovers, setTakeovers] = useState(0);
  const [keyboard, setKeyboard] = useState<Keyboard>();
  const isForced = useRef(false);
  const state = useConnection({
    uuid,
    // Only the click takes it from somebody, and no later attempt.
    path: () => {
      const force = isForced.current;
      isForced.current = false;
      return consolePath(uuid, { force });
    },
    protocol: CONSOLE_PROTOCOL,
    use: (socket, hasMoved) => attach(terminal, socket, hasMoved ? undefined : uuid, setKeyboard),
    key: takeovers,
  });
  const takeOver = () => {
    isForced.current = true;
    setTakeovers(takeovers + 1);
    terminal.focus();
  };
  const refusal = (
    <>
      <p>
        {state === "taken"
          ? "Someone else has taken this console."
          : "Cannot open this console. Someone else may be using it."}
      </p>
      <button type="button" class="primary" onClick={takeOver}>Take it over</button>
    </>
  );
  const tools = <Check value={isSpoken} set={setSpoken}>Screen reader</Check>;
  return (
    <Frame
      vm={vm}
      notes={notes}
      kind="serial"
      state={state}
      keyboard={state === "open" ? keyboard : undefined}
      tools={tools}
      refusal={refusal}
    >
      <div ref={element} class="display" />
    </Frame>
  );
}

/** Empty if there is none, as on openSUSE/virtx. */
async function readLog(uuid: string): Promise<Uint8Array> {
  const read = async () => await (await request("GET /vms/{uuid}/console/log", { uuid })).arrayBuffer();
  return new Uint8Array(await read().catch(() => new ArrayBuffer()));
}

/**
 * Connects the terminal to a socket until that closes.
 * @param logged the VM whose log takes the place of what the terminal shows
 */
function attach(
  terminal: Terminal,
  socket: WebSocket,
  logged: string | undefined,
  setKeyboard: (keyboard: Keyboard | undefined) => void,
): void {
  setKeyboard(undefined);
  /** Output that has arrived while the log is read. */
  let early: number[] | undefined = logged === undefined ? undefined : [];
  let unsent = new Uint8Array();
  let [sent, taken] = [0, 0];
  const send = (more = new Uint8Array()) => {
    const all = Uint8Array.from([...unsent, ...more]);
    const piece = all.subarray(0, INPUT_WINDOW - (sent - taken));
    unsent = all.subarray(piece.length);
    sent += piece.length;
    if (piece.length > 0) socket.send(piece);
  };
  socket.addEventListener("message", ({ data }) => {
    if (typeof data === "string") {
      taken = JSON.parse(data).taken ?? taken;
      send();
    } else if (early) { for (const byte of new Uint8Array(data)) early.push(byte); }
    else terminal.write(new Uint8Array(data));
  });
  const begin = async () => {
    if (logged !== undefined) {
      const log = await readLog(logged);
      const rest = beyond(log, early ?? []);
      early = undefined;
      if (log.length > 0) terminal.reset();
      // The terminal answers questions in the log. Those are old, so input only begins after it.
      await new Promise<void>((written) => terminal.write(Uint8Array.from([...log, ...rest]), written));
    }
    if (socket.readyState !== WebSocket.OPEN) return;
    const typing = terminal.onData((text) => send(new TextEncoder().encode(text)));
    setKeyboard(serialKeyboard(terminal, socket));
    socket.addEventListener("close", () => typing.dispose());
  };
  socket.addEventListener("open", () => inBackground(begin()));
}

/** The output without its beginning, as far as the log ends with that. */
function beyond(log: Uint8Array, output: readonly number[]): readonly number[] {
  for (let length = Math.min(log.length, output.length, OVERLAP_MAX); length > 0; length--) {
    if (log.subarray(-length).every((byte, at) => byte === output[at])) return output.slice(length);
  }
  return output;
}
