// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The sub-protocol of console WebSockets. Binary messages carry the guest's output and the user's input, in
 * pieces of any size. The server also sends JSON texts: `{"taken": n}` is the number of input bytes that the
 * guest has taken since the beginning. Clients send no texts.
 */
export const CONSOLE_PROTOCOL = "console.virtx";

/** How the WebSockets of serial consoles, screens and tunnels differ. */
export interface ConsoleKind {
  readonly name: "serial" | "screen" | "tunnel";
  /** The sub-protocols that a client can offer, virtxd's own first. */
  readonly protocols: readonly [string, ...string[]];
  /** Whether the server tells how much input was taken. */
  readonly tellsTaken: boolean;
  /** How many bytes of output may be on their way to the client. */
  readonly outputWindow: number;
  /** Replaces {@link INPUT_WINDOW}. */
  readonly inputWindow?: number;
  /** Whether it carries a TCP connection: any number of messages, and an {@link EOF_TEXT} each way. */
  readonly isTcp?: boolean;
}

/** Ends one direction, like TCP's FIN. A client's counts as one byte of input. */
export const EOF_TEXT = '{"eof":true}';

/** The serial console; see {@link CONSOLE_PROTOCOL}. */
export const SERIAL: ConsoleKind = {
  name: "serial",
  protocols: [CONSOLE_PROTOCOL],
  tellsTaken: true,
  outputWindow: 64 * 1024,
};

/** The screen. Binary messages carry RFB (RFC 6143), and there are no others, so that any noVNC works. */
export const SCREEN: ConsoleKind = {
  name: "screen",
  protocols: ["screen.virtx", "binary"],
  tellsTaken: false,
  outputWindow: 256 * 1024,
};

/**
 * How many bytes of input a client may have sent that the guest has not taken. A client that never sends more
 * can ignore the counts.
 */
export const INPUT_WINDOW = 64 * 1024;

/** Close codes of a console (RFC 6455 §7.4.2). When virtxd stops the code is 1001. */
export const CONSOLE_CLOSE = {
  stopped: 4000,
  moved: 4001,
  taken: 4002,
  unread: 4003,
  untaken: 4004,
  lost: 4005,
} as const;

/** Their meanings, for the documentation. */
export const CONSOLE_CLOSE_MEANINGS: Readonly<Record<keyof typeof CONSOLE_CLOSE, string>> = {
  stopped: "the guest has stopped",
  moved: "the guest runs on another host now: connect again, to any host",
  taken: "another user has taken the console",
  unread: "the client did not read what the guest printed, and some is lost: connect again",
  untaken: "the guest takes no input, as one that is paused",
  lost: "libvirt, or the host that the guest is on, is unreachable: connect again",
};

/** Close codes of RFC 6455 §7.4.1. */
export const GOING_AWAY = 1001, UNACCEPTABLE = 1003, TOO_MUCH = 1009, DEFECT = 1011;

/** The path of a VM's console. */
export function consolePath(uuid: string, o: { readonly force: boolean }): string {
  return `/vms/${uuid}/console${o.force ? "?force=true" : ""}`;
}

/** The path of a VM's screen. */
export function screenPath(uuid: string, o: { readonly isViewOnly: boolean }): string {
  return `/vms/${uuid}/screen${o.isViewOnly ? "?view=only" : ""}`;
}

/** Whether a client should reconnect after this close code. */
export function isPassing(code: number): boolean {
  const { stopped, taken, untaken } = CONSOLE_CLOSE;
  return ![stopped, taken, untaken, UNACCEPTABLE, TOO_MUCH].some((final) => final === code);
}
